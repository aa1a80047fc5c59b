// An endpoint's conditions on the payload: their form, their summary, and examples.

import { api } from './api.js';
import { button, h, select } from './ui.js';

// A value may contain a comma after a backslash.
const join = (values) => values.map((value) => value.replaceAll(',', '\\,')).join(', ');
const split = (text) => text.split(/(?<!\\),/).map((value) => value.trim().replaceAll('\\,', ',')).filter(Boolean);

const operators = {
  is: 'is', is_not: 'is not', greater: 'is greater than', at_least: 'is at least', less: 'is less than',
  at_most: 'is at most', exists: 'exists',
};
const takesList = (operator) => ['is', 'is_not'].includes(operator);

function conditionRow({ field = '', operator = 'is', values = [] }, remove) {
  const input = (name, value, ariaLabel, placeholder = '') =>
    h('input', { name, value, ariaLabel, placeholder, required: true, spellcheck: false });
  const texts = input('values', join(values), 'Values, separated by commas');
  const adapt = (chosen) => {
    texts.hidden = chosen === 'exists';
    texts.required = !texts.hidden;
    texts.placeholder = takesList(chosen) ? 'DE, FR' : '100';
  };
  adapt(operator);
  const element = h('div.condition',
    input('field', field, 'Field of the payload', 'customer.country'),
    select({ name: 'operator', ariaLabel: 'Comparison', onchange: (event) => adapt(event.target.value) },
      Object.entries(operators), operator),
    texts,
    button('Remove', () => remove(element)));
  return element;
}

export function filterChoice({ filter }) {
  const row = (condition = {}) => conditionRow(condition, (element) => { element.remove(); add.focus(); });
  const rows = h('div.field', filter.map((condition) => row(condition)));
  const add = button('Add condition', () => rows.appendChild(row()).firstChild.focus());
  return h('fieldset', h('legend', 'Filter by payload'), rows, h('div.actions.start', add,
    h('small', 'An event must meet all conditions. If it lacks the field, it meets only “is not”. ',
      'Write a field as it appears in the body of a delivery.')), examples());
}

// chosenFilter returns nothing if the form shows the saved filter, which then stays exactly as it is.
export function chosenFilter({ filter = [] }, form) {
  const [fields, chosen, texts] = [form.getAll('field'), form.getAll('operator'), form.getAll('values')];
  const isSaved = ({ field, operator = 'is', values }, i) =>
    field === fields[i] && operator === chosen[i] && join(values) === texts[i];
  if (fields.length === filter.length && filter.every(isSaved)) return undefined;
  return fields.map((field, i) =>
    ({ field: field.trim(), operator: chosen[i], values: chosen[i] === 'exists' ? [] : split(texts[i]) }));
}

const examplePayload = `{
  "customer": {
    "country": "DE",
    "name": "Smith, Jo"
  },
  "items": [
    { "sku": "A1" }, { "sku": "B2" }
  ],
  "tags": ["new", "b2b"],
  "total": 12.50,
  "gift": true
}`;

const exampleConditions = [
  ['customer.country', 'is', 'DE, FR', 'Matches: one of the values is enough. Case matters. Write no quotes.'],
  ['total', 'greater', '10', 'Matches. A text such as “12.50” counts as a number too.'],
  ['items.sku', 'is', 'B2', 'Matches: one item of a list is enough.'],
  ['items.0.sku', 'is', 'B2', 'Doesn’t match: 0 is the first item.'],
  ['tags', 'is_not', 'b2b', 'Doesn’t match: the list has this value.'],
  ['gift', 'is', 'true', 'Matches. Write true and false in lower case.'],
  ['coupon', 'exists', '', 'Doesn’t match: the event has no such field. Nor would null.'],
  ['customer.name', 'is', 'Smith\\, Jo', 'Matches: a backslash makes a comma part of the value.'],
];

const examples = () => h('details.examples', h('summary', 'Examples of filters'),
  h('p', 'A filter sees the payload of an event. If your requests have it inside “data”, you can leave that out.'),
  h('pre', examplePayload),
  h('dl.stacked', exampleConditions.map(([field, operator, values, result]) =>
    h('div', h('dt', h('code', field), ` ${operators[operator]} `, values && h('code', values)), h('dd', result)))));

// The page is drawn again every few seconds, but a count searches the events. So it is repeated only after a change, or
// after a minute.
let lastCount = {};

function countMatches({ id, filter, event_types: types }) {
  const key = JSON.stringify([id, filter, types]);
  if (lastCount.key !== key || Date.now() - lastCount.at > 60_000) {
    const count = { key, at: Date.now(), known: lastCount.key === key ? lastCount.known : undefined };
    count.answer = api('GET', `/endpoints/${id}/filter-matches`).then((known) => { count.known = known; }, () => {});
    lastCount = count;
  }
  return lastCount;
}

function describeMatches({ examined, matched, enters_lists: entersLists }) {
  if (examined === 0) return [h('small', 'You have no recent events on which we could try this filter.')];
  const latest = `your latest ${examined === 1 ? 'event' : `${examined} events`}`;
  if (matched > 0) return [h('small', `It matches ${matched} of ${latest}.`)];
  return [
    h('p.warning', { role: 'status' }, `This filter matches none of ${latest}, so this endpoint may receive nothing.`,
      !entersLists && ' It doesn’t look into lists or “data”; to change that, remove it and add it again.'),
    h('small', 'Choose “Edit” for examples.'),
  ];
}

export function filterSummary(endpoint) {
  const count = countMatches(endpoint);
  const matches = h('div');
  const show = () => count.known && matches.replaceChildren(...describeMatches(count.known));
  show();
  count.answer.then(show);
  const line = ({ field, operator = 'is', values }) =>
    h('div', h('code', field), ` ${operators[operator]} ${values.join(' or ')}`);
  return [endpoint.filter.map(line), matches];
}
