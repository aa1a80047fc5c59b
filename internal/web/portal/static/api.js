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

// call returns a response with its content, which read gets from a success. It throws an error that has its status.
async function call(method, path, body, read) {
  const headers = { Authorization: `Bearer ${encodeURIComponent(token)}`, 'Content-Type': 'application/json' };
  let response, result;
  try {
    response = await fetch(`api/v1/portal${path}`, { method, headers, body: JSON.stringify(body) });
    result = await (response.ok ? read(response) : response.json());
  } catch {
    throw new Error('the service can’t be reached; please try again');
  }
  if (!response.ok) throw Object.assign(new Error(result.error), { status: response.status });
  return { response, result };
}

// api returns the JSON of a response.
export async function api(method, path, body) {
  const { result } = await call(method, path, body, (response) => response.json());
  if (method !== 'GET') dispatchEvent(new Event('changed'));
  return result;
}

// download saves a file only when all of it has arrived. It returns the response's warning, or null.
export async function download(path, name) {
  const { response, result } = await call('GET', path, undefined, (file) => file.blob());
  const href = URL.createObjectURL(result);
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
  return response.headers.get('Cdc-Relay-Warning');
}
