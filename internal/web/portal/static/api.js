// The token and the route. The token lives in the state of the history entry: it survives a reload, needs neither
// cookies nor storage, which browsers block in iframes, and is not in the address that people copy.

let token = '';

// readToken takes the token of a new link, or that of the history entry. It returns whether the token has changed.
export function readToken() {
  const fromLink = new URLSearchParams(location.hash.slice(1)).get('token');
  const before = token;
  token = fromLink ?? history.state?.token ?? token;
  history.replaceState({ token }, '', fromLink === null ? location.hash || '#/' : '#/');
  return token !== before;
}

export function navigate(route) {
  history.pushState({ token }, '', route);
  dispatchEvent(new Event('popstate'));
}

// routeWith returns the present route with other parameters. An empty value removes one.
export function routeWith(change) {
  const [path, search] = location.hash.split('?');
  const all = { ...Object.fromEntries(new URLSearchParams(search)), ...change };
  return `${path}?${new URLSearchParams(Object.entries(all).filter(([, value]) => value))}`;
}

export const isStopped = ({ state }) => ['paused', 'disabled', 'suspended'].includes(state);

export const mayAct = (session, endpoint) => !session.read_only && endpoint.state !== 'suspended';

// call returns a response with its content, which read gets from a success. It throws an error that has its status and
// its code.
async function call(method, path, { body, headers: more }, read) {
  const headers = { Authorization: `Bearer ${encodeURIComponent(token)}`, 'Content-Type': 'application/json', ...more };
  let response, result;
  try {
    response = await fetch(`api/v1/portal${path}`, { method, headers, body: JSON.stringify(body) });
    result = await (response.ok ? read(response) : response.json());
  } catch {
    throw new Error('the service can’t be reached; please try again');
  }
  if (!response.ok) throw Object.assign(new Error(result.error), { status: response.status, code: result.code });
  return { response, result };
}

const asJSON = (response) => response.json();

// unanswered is the latest action with its Idempotency-Key, until the relay has answered it. If the user repeats the
// action after a lost response, it has the same key, and acts once.
let unanswered;

// post waits while the first request with its key is running.
async function post(path, body) {
  const action = JSON.stringify([path, body]);
  const newKey = () => crypto.getRandomValues(new Uint32Array(4)).join('-'); // randomUUID needs HTTPS
  if (unanswered?.action !== action) unanswered = { action, key: newKey() };
  const headers = { 'Idempotency-Key': unanswered.key };
  for (;;) {
    try {
      const answer = await call('POST', path, { body, headers }, asJSON);
      unanswered = undefined;
      return answer;
    } catch (error) {
      if (error.code === 'idempotency_answer_gone') unanswered = undefined;
      if (error.code !== 'idempotency_key_in_use') throw error;
    }
    await new Promise((resume) => setTimeout(resume, 1000));
  }
}

// api returns the JSON of a response. With etag, it changes only the version of an endpoint that has this tag.
export async function api(method, path, body, etag) {
  try {
    const headers = etag && { 'If-Match': etag };
    const { result } = await (method === 'POST' ? post(path, body) : call(method, path, { body, headers }, asJSON));
    if (method !== 'GET') dispatchEvent(new Event('changed'));
    return result;
  } catch (error) {
    if (error.code !== 'precondition_failed') throw error;
    dispatchEvent(new Event('changed'));
    throw new Error('nothing was saved, because the endpoint has changed since you opened this form. ' +
      'Cancel, and edit it again');
  }
}

// download saves a file only when all of it has arrived. It returns the response's warning, or null.
export async function download(path, name) {
  const { response, result } = await call('GET', path, {}, (file) => file.blob());
  const href = URL.createObjectURL(result);
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
  return response.headers.get('Cdc-Relay-Warning');
}
