// The catalog of event types.

import { api, mayAct, navigate, routeWith } from './api.js';
import { sendTest } from './test-events.js';
import { button, card, code, copyButton, empty, h, indent, isPattern, select } from './ui.js';

const maxDepth = 4;

// resolve follows a reference within the schema.
function resolve(schema, root) {
  if (!schema?.$ref?.startsWith?.('#/')) return { ...schema };
  return { ...schema.$ref.slice(2).split('/').reduce((part, key) => part?.[key], root), ...schema };
}

// flatten merges the parts of allOf, anyOf and oneOf into a schema. A property is required if one part of allOf requires
// it, or all alternatives do.
function flatten(schema, root, depth = 0) {
  const own = resolve(schema, root);
  const partsOf = (list) => (Array.isArray(list) && depth < maxDepth ? list : []).map((p) => flatten(p, root, depth + 1));
  const all = [own, ...partsOf(own.allOf)];
  const alternatives = [...partsOf(own.anyOf), ...partsOf(own.oneOf)];
  const parts = [...all, ...alternatives];
  const requiredBy = (part) => (Array.isArray(part.required) ? part.required : []);
  const objects = alternatives.filter((part) => part.type !== 'null');
  const properties = {};
  for (const [key, property] of parts.flatMap((part) => Object.entries(part.properties ?? {}))) {
    properties[key] = Object.hasOwn(properties, key) ? { anyOf: [properties[key], property] } : property;
  }
  const union = (values) => [...new Set(parts.flatMap(values))];
  const first = (keyword) => parts.find((part) => part[keyword])?.[keyword];
  const values = union((part) => part.enum ?? ('const' in part ? [part.const] : []));
  return {
    properties, type: union((part) => part.type ?? []), enum: values.length ? values : undefined,
    items: first('items'), format: first('format'), description: first('description'),
    required: [...all.flatMap(requiredBy),
      ...objects.flatMap(requiredBy).filter((key) => objects.every((part) => requiredBy(part).includes(key)))],
  };
}

// fieldsOf lists the properties of a JSON Schema, also nested ones, as in items[].name.
function fieldsOf(schema, root, prefix = '', depth = 0) {
  if (depth > maxDepth) return [];
  const { properties, required, items } = flatten(schema, root);
  const own = Object.entries(properties).flatMap(([key, property]) => {
    const name = prefix ? `${prefix}.${key}` : key;
    const field = { ...flatten(property, root), name, isRequired: required.includes(key) };
    return [field, ...fieldsOf(property, root, name, depth + 1)];
  });
  return items ? [...own, ...fieldsOf(items, root, `${prefix}[]`, depth + 1)] : own;
}

function fieldRow({ name, type, format, description, enum: values, isRequired }) {
  const kind = [[type ?? []].flat().join(' or '), format, !isRequired && 'optional'].filter(Boolean).join(' · ');
  return h('div.property', h('div', h('code', name), h('small', kind)),
    h('div', description, values && h('span.chips', values.map((value) => h('code', JSON.stringify(value))))));
}

function typeDetail(session, { name, description, example, schema }, version) {
  const test = async () => {
    const endpoints = (await api('GET', '/endpoints')).items.filter((endpoint) => mayAct(session, endpoint));
    if (!endpoints.length) throw new Error('add an endpoint first');
    await sendTest(session, endpoints, name, version);
  };
  const root = schema && JSON.parse(schema);
  const fields = root ? fieldsOf(root, root) : [];
  const payload = example && code(indent(example));
  return h('div.stack',
    card(name, !session.read_only && !isPattern(name) && button('Send test event', test, 'primary'),
      description && h('div', description), fields.map(fieldRow),
      schema && h('details', h('summary', 'JSON Schema'), code(indent(schema)))),
    payload && card('Example', copyButton(payload), payload));
}

export function catalogPage({ session, query }, { items, payload_version: version }) {
  const versions = session.payload_versions ?? [];
  const title = h('div.title', h('div', h('h1', 'Event types'), h('p', 'These are the events that you can receive.')),
    versions.length > 1 && select({
      ariaLabel: 'Payload version', onchange: (event) => navigate(routeWith({ version: event.target.value })),
    }, versions.map((name) => [name, `Version ${name}`]), version));
  if (!items.length) return [title, h('section.card', empty('No list of types', 'Endpoints can receive all events.'))];
  const chosen = items.find(({ name }) => name === query.get('name')) ?? items[0];
  const links = items.map((type) => h('a.row',
    { href: routeWith({ name: type.name }), ariaCurrent: `${type === chosen}` },
    h('b', type.name), h('small', type.description)));
  const search = h('input', {
    type: 'search', placeholder: 'Find a type', ariaLabel: 'Find a type',
    oninput: () => links.forEach((link) => {
      link.hidden = !link.textContent.toLowerCase().includes(search.value.trim().toLowerCase());
    }),
  });
  const list = h('nav.types', { ariaLabel: 'Event types' }, links);
  requestAnimationFrame(() => { list.scrollTop = links[items.indexOf(chosen)].offsetTop - list.clientHeight / 2; });
  return [
    title,
    h('div.columns.catalog', h('div.card', items.length > 8 && h('div', search), list),
      typeDetail(session, chosen, version)),
  ];
}
