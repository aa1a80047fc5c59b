// An endpoint's conditions on the payload: their form, their summary, and examples.

import { api } from './api.js';
import { button, h } from './ui.js';

// A value may contain a comma after a backslash.
const join = (values) => values.map((value) => value.replaceAll(',', '\\,')).join(', ');
const split = (text) => text.split(/(?<!\\),/).map((value) => value.trim().replaceAll('\\,', ',')).filter(Boolean);

export function filterChoice({ filter }) {
  const row = ({ field = '', values = [] } = {}) => {
    const input = (name, value, ariaLabel, placeholder) =>
      h('input', { name, value, ariaLabel, placeholder, required: true, spellcheck: false });
    const element = h('div.header',
      input('field', field, 'Field of the payload', 'customer.country'),
      input('values', join(values), 'Values, separated by commas', 'is one of: DE, FR'),
      button('Remove', () => { element.remove(); add.focus(); }));
    return element;
  };
  const rows = h('div.field', filter.map((condition) => row(condition)));
  const add = button('Add condition', () => rows.appendChild(row()).firstChild.focus());
  return h('fieldset', h('legend', 'Filter by payload'), rows, h('div.actions.start', add,
    h('small', 'An event must meet all conditions. An event without the field is not sent. ',
      'Write a field as it appears under “Payload” on the page of a delivery.')), examples());
}

// chosenFilter returns nothing if the form shows the saved filter, which then stays exactly as it is.
export function chosenFilter({ filter = [] }, form) {
  const [fields, texts] = [form.getAll('field'), form.getAll('values')];
  const isSaved = ({ field, values }, i) => field === fields[i] && join(values) === texts[i];
  if (fields.length === filter.length && filter.every(isSaved)) return undefined;
  return fields.map((field, i) => ({ field: field.trim(), values: split(texts[i]) }));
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
  ['customer.country', 'DE, FR', 'Matches: one of the values is enough. Case matters. Write no quotes.'],
  ['items.sku', 'B2', 'Matches: one item of a list is enough.'],
  ['tags', 'b2b', 'Matches: the list has this value.'],
  ['total', '12.5', 'Matches the same number, and the text “12.5”. There are no ranges.'],
  ['gift', 'true', 'Matches. Write true and false in lower case.'],
  ['coupon', 'SALE', 'Doesn’t match: the event has no such field.'],
  ['customer.name', 'Smith\\, Jo', 'Matches: a backslash makes a comma part of the value.'],
];

const examples = () => h('details.examples', h('summary', 'Examples of filters'),
  h('p', 'A filter sees the payload of an event. If your requests have it inside “data”, you can leave that out.'),
  h('pre', examplePayload),
  h('dl.stacked', exampleConditions.map(([field, values, result]) =>
    h('div', h('dt', h('code', field), ' is one of ', h('code', values)), h('dd', result)))));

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
  return [endpoint.filter.map(({ field, values }) => h('div', h('code', field), ` is ${values.join(' or ')}`)), matches];
}
