// Requests to the member that has served the page. Addresses are relative, so that the console
// works below any path of a proxy.

const LOGIN = 'spacegrid.login';
const READ_TIMEOUT = 10_000;

/** A refusal by the member, with the fields of its problem document; status 0 if none came. */
export class Problem extends Error {
  constructor(fields) {
    super(fields.message);
    Object.assign(this, fields);
  }
}

/** Sends credentials from now on, for as long as the tab lives. Without a user the secret is a token. */
export function logIn(user, secret) {
  const bytes = new TextEncoder().encode(`${user}:${secret}`);
  sessionStorage.setItem(LOGIN, user ? `Basic ${btoa(String.fromCharCode(...bytes))}` : `Bearer ${encodeURI(secret.trim())}`);
}

/** Returns the credentials as options of a watch. */
export function credentials() {
  const [scheme, text] = sessionStorage.getItem(LOGIN)?.split(' ') ?? [];
  if (scheme !== 'Basic') return { token: text };
  const [user, ...password] = new TextDecoder().decode(Uint8Array.from(atob(text), (c) => c.charCodeAt(0))).split(':');
  return { user, password: password.join(':') };
}

/** Forgets the credentials, and has the page ask for others. */
export function logOut() {
  sessionStorage.removeItem(LOGIN);
  dispatchEvent(new Event('logout'));
}

/** A tag for templates of paths that encodes what is put in. */
export const path = (parts, ...values) => String.raw(parts, ...values.map(encodeURIComponent));

/** Returns a successful response, or throws a Problem. Options are those of fetch. */
export const request = (address, options) => send(`v1/${address}`, options);

/** Returns the OpenAPI document, which has the handlers that the user may call. */
export const describe = async () => (await send('openapi.json', { signal: AbortSignal.timeout(READ_TIMEOUT) })).json();

async function send(address, options = {}) {
  const login = sessionStorage.getItem(LOGIN);
  const headers = { 'Content-Type': 'application/json', ...(login && { Authorization: login }), ...options.headers };
  let response;
  try {
    response = await fetch(address, { cache: 'no-store', ...options, headers });
  } catch {
    throw new Problem({ status: 0, message: `${location.host} does not answer.` });
  }
  if (response.ok) return response;
  if (response.status === 401) logOut();
  throw new Problem(await response.json().catch(() => ({ status: 0, message: `A proxy responded with status ${response.status}.` })));
}

/** Asks for JSON, by POST if there is a body. */
export async function read(address, body) {
  const response = await request(address, { signal: AbortSignal.timeout(READ_TIMEOUT), ...(body && { method: 'POST', body: JSON.stringify(body) }) });
  return parse(await response.text());
}

/** Sends a request that changes something. Without an answer its outcome is unknown. */
export async function change(method, address, options) {
  try {
    return await request(address, { method, ...options });
  } catch (problem) {
    if (problem.status === 0) problem.hint = 'The request may have taken effect: check before you retry.';
    throw problem;
  }
}

/** JSON.parse that keeps the digits of integers beyond 2^53, in browsers that can. */
export function parse(text) {
  if (!JSON.rawJSON || !/\d{16}/.test(text)) return JSON.parse(text);
  return JSON.parse(text, (_, value, { source }) => (Number.isInteger(value) && !Number.isSafeInteger(value) ? JSON.rawJSON(source) : value));
}
