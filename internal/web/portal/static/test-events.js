// Test events: the choice of one, and its result.

import { api } from './api.js';
import { badge, code, dialog, h, indent, isPattern, milliseconds, outcome, redirect, select } from './ui.js';

const plainTest = 'endpoint.test';

export const catalogPath = (version) => `/event-types${version ? `?payload_version=${encodeURIComponent(version)}` : ''}`;

// exchange shows the request of a test, and its response.
export function exchange(result) {
  const headers = (result.request_headers ?? []).map((header) => `${header.name}: ${header.value}\n`).join('');
  return [
    h('div.actions.start', badge(result.delivered ? 'delivered' : 'failed'), h('b', outcome(result)),
      h('small', milliseconds(result))),
    redirect(result),
    result.response && h('div', h('p.label', 'Response'), code(result.response)),
    h('div', h('p.label', 'Request'), code(`${headers}\n${result.request_body}`)),
  ];
}

async function send(endpoint, type, version) {
  const result = await api('POST', `/endpoints/${endpoint}/test`, { event_type: type, payload_version: version });
  dialog({ title: `Test event ${type}`, content: exchange(result) });
}

// sendTest lets the user choose one of some endpoints, and an event type. version replaces the endpoint's.
export async function sendTest(session, endpoints, chosen, version) {
  if (!session.event_types) return send(endpoints[0].id, plainTest);
  const { items } = await api('GET', catalogPath(version ?? endpoints[0].payload_version));
  const types = items.filter(({ name }) => !isPattern(name) && name !== plainTest);
  const names = [...types.map(({ name }) => name), plainTest];
  const payload = code('');
  const preview = (name) => {
    const example = types.find((type) => type.name === name)?.example;
    payload.textContent = indent(example ?? JSON.stringify({ type: name, test: true }));
  };
  const first = chosen ?? names.find((name) => endpoints[0].event_types.includes(name)) ?? plainTest;
  preview(first);
  return dialog({
    title: `Send a test event${version ? ` in version ${version}` : ''}`,
    label: 'Send',
    content: [
      endpoints.length > 1 && h('label.field', h('b', 'Endpoint'),
        select({ name: 'endpoint' }, endpoints.map((e) => [e.id, e.description || e.url]), endpoints[0].id)),
      h('label.field', h('b', 'Event type'),
        select({ name: 'type', onchange: (event) => preview(event.target.value) }, names.map((n) => [n, n]), first)),
      h('div', h('p.label', 'Payload'), payload),
      h('small', 'It is signed like a real event. The header Cdc-Relay-Aggregate-Type: test tells them apart.'),
    ],
    submit: (form) => send(form.get('endpoint') ?? endpoints[0].id, form.get('type'), version),
  });
}
