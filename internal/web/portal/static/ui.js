// Elements that all pages share. Texts always become text nodes, never HTML.

// visible shows the control characters that would hide a text, or reverse what follows it.
const visible = (child) => (typeof child === 'string'
  ? child.replace(/[\u007f-\u009f\u202a-\u202e\u2066-\u2069]/g,
    (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`)
  : child);

// h creates an element, as in h('a.button', { href }, 'Open'). Children that are false or empty are left out.
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split('.');
  const element = document.createElement(tag);
  element.classList.add(...classes);
  if (children[0]?.constructor === Object) Object.assign(element, children.shift());
  element.append(...children.flat(Infinity).filter(Boolean).map(visible));
  return element;
}

export const capitalize = (text) => text[0].toUpperCase() + text.slice(1);
export const sentence = (text) => `${capitalize(text)}.`;
const stateNames = { active: 'Healthy', pending: 'Waiting', cancelled: 'Skipped' };
export const badge = (state) => h(`span.badge.${state}`, stateNames[state] ?? capitalize(state));
export const code = (text) => h('pre', { tabIndex: 0 }, text);
export const back = (href, label) => h('a.back', { href }, `‹ ${label}`);
export const empty = (title, text, ...more) => h('div.empty', h('h2', title), h('p', text), more);
export const problem = (title, text, ...more) => h('div.empty', h('h1', title), h('p', text), more);
export const fact = (name, ...value) => h('div', h('dt', name), h('dd', value));
export const card = (title, actions, ...content) =>
  h('section.card', h('div.bar', h('h2', title), h('div.actions', actions)), content);

export const banner = (tone, title, text, action) =>
  h(`div.banner.${tone}`, h('div', h('b', title), h('div', text)), action);

// tabs links to the routes of some values, which labels maps to their texts.
export const tabs = (name, labels, current, routeOf) => h('nav.tabs', { ariaLabel: name },
  Object.entries(labels).map(([value, label]) =>
    h('a', { href: routeOf(value), ariaCurrent: `${value === current}` }, label)));

export const number = (n) => n.toLocaleString('en');
export const count = (n, noun) => `${number(n)} ${noun}${n === 1 ? '' : 's'}`;
export const milliseconds = (attempt) => `${Math.ceil(attempt.duration_ms ?? 0)} ms`;
export const isPattern = (eventType) => /[*?[\]{}\\]/.test(eventType);

export const periods = {
  hour: { label: 'Last hour', hours: 1 },
  day: { label: 'Last 24 hours', hours: 24 },
  week: { label: 'Last 7 days', hours: 7 * 24 },
};
export const sinceOf = (period) => new Date(Date.now() - periods[period].hours * 3_600_000).toISOString();

// localTime formats a date for an input of the type datetime-local.
export const localTime = (date) => new Date(date - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);

const timeFormat = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'medium' });
export const time = (text) => h('time', { dateTime: text, title: text }, timeFormat.format(new Date(text)));

// outcome describes the result of an attempt.
export const outcome = (attempt) => (attempt.error ? capitalize(attempt.error) : `HTTP ${attempt.status}`);

// redirect names the target of an attempt's redirect, if it has one.
export const redirect = ({ location }) => location &&
  h('p', 'Redirects are not followed. This one points to ', h('code', location));

let toastTimer;

export function toast(text) {
  const element = document.getElementById('toast');
  element.textContent = text;
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => element.replaceChildren(), 5000);
}

// The second click of a double click may come after the action, and land on Resume where Pause was, or on a new dialog.
addEventListener('click', (event) => {
  if (event.detail < 2 || !event.target.closest('button')) return;
  event.preventDefault();
  event.stopPropagation();
}, true);

// whileBusy runs the action of a button, unless it is running already.
async function whileBusy(element, action, report) {
  if (element.ariaBusy) return;
  element.ariaBusy = 'true';
  try {
    await action(element);
  } catch (error) {
    report(sentence(error.message));
  }
  element.ariaBusy = null;
}

// button needs an id to keep the focus when its label changes.
export function button(label, action, kind = 'plain', id = '') {
  const element = h(`button.${kind}`, { id, type: 'button', onclick: () => whileBusy(element, action, toast) }, label);
  return element;
}

// copyButton copies the text of an element. An iframe may use the clipboard API only if its parent allows that.
export const copyButton = (source) => button('Copy', async (element) => {
  getSelection().selectAllChildren(source);
  if (!document.execCommand('copy')) await navigator.clipboard.writeText(source.textContent);
  element.textContent = 'Copied';
});

// dialog opens a modal. With submit, it is a form that stays open until submit has succeeded.
export function dialog({ title, content, label = 'Done', kind = 'primary', submit }) {
  const error = h('p.error', { role: 'alert' });
  const confirm = h(`button.${kind}`, label);
  const cancel = submit && button('Cancel', () => modal.close());
  const form = h('form', h('h2', title), content, error, h('div.actions', cancel, confirm));
  const modal = h('dialog', { ariaLabel: title, onclose: () => modal.remove() }, form);
  form.onsubmit = (event) => {
    event.preventDefault();
    whileBusy(confirm, async () => {
      await submit?.(new FormData(form));
      modal.close();
    }, (text) => error.replaceChildren(text));
  };
  document.body.append(modal);
  modal.showModal();
}

export const field = (label, input, help) =>
  h('label.field', label && h('b', label), h('input', input), help && h('small', help));

// select offers options, each as a value and its text.
export const select = (properties, options, chosen) =>
  h('select', properties, options.map(([value, text]) => h('option', { value, selected: value === chosen }, text)));

export const checkbox = (input, label, help) =>
  h('label.check', h('input', { type: 'checkbox', ...input }), h('span', label, help && h('small', help)));

export const radio = (input, label, help) => checkbox({ type: 'radio', ...input }, label, help);

// indent formats JSON token by token. Parsing and printing it would round large numbers.
export function indent(text) {
  try {
    JSON.parse(text);
  } catch {
    return text;
  }
  let depth = 0;
  const line = () => `\n${'  '.repeat(Math.min(depth, 20))}`;
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    switch (token) {
      case '{': case '[': depth++; return token + line();
      case '}': case ']': depth--; return line() + token;
      case ',': return token + line();
      case ':': return ': ';
      default: return token.trim();
    }
  });
}
