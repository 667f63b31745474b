// The slow log and the client list, and the login that they need.

/** @import { Client, SlowCommand } from "./api.js" */
import { getJson, HttpError, poll } from "./api.js";
import { byId, element, note, show, table } from "./dom.js";
import * as format from "./format.js";

// The node gives up on a login after 5 s.
const TIMEOUT_MS = 12000;

/**
 * A login, or none. It exists only in this page's memory.
 * @typedef {object} Session
 * @property {string | null} user
 * @property {Record<string, string>} headers
 * @property {Set<string>} refused lists that are not requested again, to keep ACL LOG clean
 */

/** @returns {Session} */
function anonymous() {
  return { user: null, headers: {}, refused: new Set() };
}

let session = anonymous();

/** @param {string} user @param {string} password @returns {Session} */
function loggedIn(user, password) {
  const pair = new TextEncoder().encode(`${encodeURIComponent(user)}:${password}`);
  return { user, headers: { Authorization: `Basic ${btoa(String.fromCharCode(...pair))}` }, refused: new Set() };
}

// Long text is cut after a few lines until it is clicked.
const CLIPPED = { class: "clipped", tabindex: -1 };

/** @param {string} main @param {string} extra */
function twoLines(main, extra) {
  return element("div", CLIPPED, main, extra && element("div", { class: "muted" }, extra));
}

/** @param {string[]} words */
function commandLine(words) {
  return element("code", CLIPPED, words.map((word) => (/^\S+$/.test(word) ? word : `"${word}"`)).join(" "));
}

/** @param {{entries: SlowCommand[]}} slowLog */
function slowLogView({ entries }) {
  if (entries.length === 0) return [note("No command has taken longer than slowlog-log-slower-than.")];
  return [table(entries, [
    ["Time", "", (entry) => format.moment(1000 * entry.time_s)],
    ["Duration", "number", (entry) => format.latency(entry.duration_us / 1000)],
    ["Command", "long", (entry) => commandLine(entry.arguments)],
    ["Client", "name", (entry) => twoLines(entry.address, entry.name)],
  ])];
}

/** @param {{count: number, clients: Client[]}} list */
function clientsView({ count, clients }) {
  if (count === 0) return [note("No client is connected.")];
  const rows = table([...clients].sort((a, b) => a.id - b.id), [
    ["Client", "name", (client) => twoLines(client.address, client.name)],
    ["User", "name", (client) => twoLines(client.user, client.library)],
    ["Last command", "", (client) => (client.command === "NULL" ? "–" : client.command)],
    ["Age", "number", (client) => format.duration(client.age_s)],
    ["Idle", "number", (client) => format.duration(client.idle_s)],
    ["Memory", "number", (client) => format.bytes(client.memory_bytes)],
  ]);
  if (count === clients.length) return [rows];
  return [note(`The ${clients.length} most recently active of ${format.plural(count, "client")}:`), rows];
}

/** @type {{id: string, right: string, view: (body: any) => HTMLElement[]}[]} */
const LISTS = [
  { id: "slowlog", right: "SLOWLOG GET", view: slowLogView },
  { id: "clients", right: "CLIENT LIST", view: clientsView },
];

/** Nothing of the previous user stays on the page. @param {Session} next @param {string} [error] */
function switchTo(next, error) {
  session = next;
  for (const { id } of LISTS) show(byId(id), note("Loading…"));
  byId("login").hidden = next.user !== null;
  byId("session").hidden = next.user === null;
  show(byId("session-user"), next.user !== null && `User ${next.user}`);
  show(byId("login-error"), error);
  void refresh();
}

/** @param {LISTS[number]} list @param {HttpError} error */
function showRefusal({ id, right }, error) {
  if (error.status === 401 && session.user !== null) {
    switchTo(anonymous(), error.message);
    return;
  }
  if (error.status === 401 || error.status === 403) session.refused.add(id);
  show(byId(id), note(error.status === 401 ?
    `Log in as an ACL user that has a password and may run ${right}.` : error.message));
}

// One list after the other, so that a wrong password is tried once.
async function refresh() {
  const asking = session;
  for (const list of LISTS.filter(({ id }) => !asking.refused.has(id))) {
    const result = await getJson(`console/${list.id}`, TIMEOUT_MS, asking.headers).catch((error) => error);
    if (session !== asking) return;
    if (result instanceof HttpError) showRefusal(list, result);
    else if (!(result instanceof Error)) show(byId(list.id), ...list.view(result));
    if (session !== asking) return;
  }
}

export function startLists() {
  const user = /** @type {HTMLInputElement} */ (byId("user"));
  const password = /** @type {HTMLInputElement} */ (byId("password"));
  byId("login").addEventListener("submit", (event) => {
    event.preventDefault();
    switchTo(loggedIn(user.value.trim() || "default", password.value));
    password.value = "";
  });
  byId("logout").addEventListener("click", () => switchTo(anonymous()));
  void poll(refresh);
}
