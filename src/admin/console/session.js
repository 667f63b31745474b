// The login, and the requests that carry it. It exists only in this page's memory.

/** @import { Child } from "./dom.js" */
import { getJson, HttpError } from "./api.js";
import { byId, note, show } from "./dom.js";
import { pollOnPage } from "./pages.js";

// The node gives up on a request after 5 s, and on other nodes after 1 s.
const TIMEOUT_MS = 12000;

/**
 * @typedef {object} Session
 * @property {string | null} user
 * @property {Record<string, string>} headers
 * @property {Promise<unknown>} [first] other requests wait for it, so a wrong password is tried once
 */

/** @type {Session} */
let session = { user: null, headers: {} };
/** @type {(() => void)[]} */
const listeners = [];

/** `listener` must remove all data of the previous user. @param {() => void} listener */
export function onUserChange(listener) {
  listeners.push(listener);
}

/** @param {Session} next @param {string} [error] */
function switchTo(next, error) {
  session = next;
  byId("login").hidden = next.user !== null;
  byId("session").hidden = next.user === null;
  show(byId("session-user"), next.user !== null && `User ${next.user}`);
  show(byId("login-error"), error);
  for (const listener of listeners) listener();
}

/** @param {Session} asking @param {string} path */
async function send(asking, path) {
  if (session !== asking) return null;
  const result = await getJson(`console/${path}`, TIMEOUT_MS, asking.headers).catch((error) => error);
  if (session === asking && asking.user !== null && result instanceof HttpError && result.status === 401) {
    switchTo({ user: null, headers: {} }, result.message);
  }
  return session === asking ? result : null;
}

/**
 * Gives the response's JSON, an Error, or null if the user has changed meanwhile.
 * @param {string} path
 * @returns {Promise<any>}
 */
export function request(path) {
  const asking = session;
  if (asking.first) return asking.first.then(() => send(asking, path));
  asking.first = send(asking, path);
  return asking.first;
}

/** @param {Error} error @param {string} rights the commands that the request needs */
export function errorNote(error, rights) {
  if (!(error instanceof HttpError)) return note("The node is not answering.");
  return note(error.status === 401 ?
    `Log in as an ACL user that has a password and may run ${rights}.` : error.message);
}

/**
 * Polls `path` into the element `id` while its page is open. A refused request is not repeated
 * until the next login, to keep ACL LOG clean.
 * @param {{id: string, path: string, rights: string, view: (body: any) => Child[], clear?: () => void}} panel
 */
export function startPanel({ id, path, rights, view, clear }) {
  let isRefused = false;
  const refresh = pollOnPage(id, async () => {
    const result = isRefused ? null : await request(path);
    if (result instanceof HttpError) {
      isRefused = result.status === 401 || result.status === 403;
      clear?.();
      show(byId(id), errorNote(result, rights));
    } else if (result && !(result instanceof Error)) {
      show(byId(id), ...view(result));
    }
  });
  onUserChange(() => {
    isRefused = false;
    clear?.();
    show(byId(id), note("Loading…"));
    void refresh();
  });
}

export function startLogin() {
  const name = /** @type {HTMLInputElement} */ (byId("user"));
  const password = /** @type {HTMLInputElement} */ (byId("password"));
  let attempts = 0;
  byId("login").addEventListener("submit", async (event) => {
    event.preventDefault();
    const user = name.value.trim() || "default";
    const pair = new TextEncoder().encode(`${encodeURIComponent(user)}:${password.value}`);
    const headers = { Authorization: `Basic ${btoa(String.fromCharCode(...pair))}` };
    password.value = "";
    show(byId("login-error"), "Logging in…");
    const attempt = ++attempts;
    const result = await getJson("console/login", TIMEOUT_MS, headers).catch((error) => error);
    if (attempt !== attempts) return;
    if (!(result instanceof Error)) return switchTo({ user, headers });
    show(byId("login-error"), result instanceof HttpError ? result.message : "The node is not answering.");
  });
  byId("logout").addEventListener("click", () => switchTo({ user: null, headers: {} }));
}
