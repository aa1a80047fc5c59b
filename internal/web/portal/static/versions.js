// An endpoint's payload version: what changes in the later ones, a test in each, and the switch.

import { api, mayAct, navigate } from './api.js';
import { chosenFilter, filterChoice } from './payload-filter.js';
import { sendTest } from './test-events.js';
import { back, banner, button, card, code, dialog, empty, fact, h, indent, toast } from './ui.js';

const laterThan = (names, name) => (names.includes(name) ? names.slice(names.indexOf(name) + 1) : []);

export function versionFact({ payload_versions: names = [] }, { id, payload_version: own }) {
  const next = laterThan(names, own).at(-1);
  return own && fact('Payload version', h('div.actions.start', h('code', own),
    names.length > 1 && h('a', { href: `#/endpoints/${id}/version` }, next ? `See what’s new in ${next}` : 'All versions')));
}

// sorted orders the members of each object, so that two examples differ only where they have changed. Numbers keep their
// digits in browsers that can do that.
function sorted(text) {
  const order = (key, value, { source } = {}) => {
    if (typeof value === 'number' && JSON.rawJSON) return JSON.rawJSON(source);
    const isObject = value?.constructor === Object;
    return isObject ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value;
  };
  return indent(JSON.rawJSON ? JSON.stringify(JSON.parse(text, order)) : text);
}

// marked shows an example, and marks the lines that the other one lacks.
function marked(label, own, other, tag) {
  const plain = (line) => line.replace(/,$/, '');
  const others = new Set(sorted(other).split('\n').map(plain));
  return h('div', h('p.label', label),
    code(sorted(own).split('\n').map((line) => (others.has(plain(line)) ? `${line}\n` : h(tag, `${line}\n`)))));
}

function changesOf({ name, changes, examples }, before) {
  if (!changes.length) return h('p', 'No event that you can receive changes.');
  return [
    changes.map(({ event_types: types, description }) =>
      h('div.change', h('span.chips', types.map((type) => h('code', type))), description)),
    examples.map((example, i) => h('details.example', { open: i === 0 }, h('summary', `Example of ${example.event_type}`),
      h('div.columns', marked(`Before, in ${before}`, example.before, example.after, 'del'),
        marked(`After, in ${name}`, example.after, example.before, 'ins')))),
  ];
}

function switchTo(endpoint, name) {
  dialog({
    title: `Switch to ${name}?`,
    label: 'Switch',
    content: [
      h('p', 'From now on, ', h('b', endpoint.url), ` gets the payloads of ${name}, also in retries and replays. `,
        'Events that were written in an older version stay as they are. ',
        'The header Cdc-Relay-Payload-Version names the version of each body.'),
      endpoint.filter.length > 0 && [
        banner('pending', 'Check your filter', `It will see the payloads of ${name}. Correct the fields that have changed.`),
        filterChoice(endpoint),
      ],
    ],
    async submit(form) {
      const filter = endpoint.filter.length ? chosenFilter(endpoint, form) ?? endpoint.filter : undefined;
      await api('PATCH', `/endpoints/${endpoint.id}`, { payload_version: name, filter }, endpoint.etag);
      navigate(`#/endpoints/${endpoint.id}`);
      toast(`The endpoint now has version ${name}.`);
    },
  });
}

export function versionPage({ session }, endpoint, { items }) {
  const names = items.map(({ name }) => name);
  const later = laterThan(names, endpoint.payload_version);
  const acts = mayAct(session, endpoint);
  const versionCard = (version, i) => {
    const isOwn = version.name === endpoint.payload_version;
    const isLater = later.includes(version.name);
    return card([version.name, isOwn && [' ', h('span.badge.active', 'Your version')]],
      acts && !isOwn && [
        session.event_types && button('Send test event',
          () => sendTest(session, [endpoint], version.examples[0]?.event_type, version.name)),
        endpoint.may_switch_version && button(`Switch ${isLater ? '' : 'back '}to ${version.name}`,
          () => switchTo(endpoint, version.name), version.name === later[0] ? 'primary' : 'plain'),
      ],
      h('div.changes', i === 0 ? h('p', 'This is the oldest version.') : changesOf(version, names[i - 1])));
  };
  return [
    back(`#/endpoints/${endpoint.id}`, endpoint.description || endpoint.url),
    h('div.title', h('div', h('h1', 'Payload version'),
      h('p', `This endpoint gets version ${endpoint.payload_version} until you switch. `,
        later.length ? 'Read what changes, send yourself a test event, and then switch.' : 'There is no later one.',
        !endpoint.may_switch_version && ' To change it, please contact support.'))),
    items.length ? items.map(versionCard).reverse() : h('section.card', empty('No versions', 'Payloads have one form.')),
  ];
}
