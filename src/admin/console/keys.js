// The key browser: a search on the left, and the chosen key on the right.

/** @import { KeyFacts, KeyPage, ValuePage } from "./api.js" */
/** @import { Child } from "./dom.js" */
import { excerpt, keyLink } from "./cells.js";
import { byId, element, note, show, table } from "./dom.js";
import * as format from "./format.js";
import { Pager } from "./pager.js";
import { isOnOpenPage } from "./pages.js";
import { onUserChange } from "./session.js";

const JSON_TYPE = "ReJSON-RL";
// The upper 32 bits of a SCAN cursor are a slot.
const CURSOR_END = 16384 * 2 ** 32;

/** @type {Record<string, [title: string, style: string][]>} */
const COLUMNS = {
  hash: [["Field", "half"], ["Value", "long"]],
  list: [["Index", "short"], ["Element", "long"]],
  set: [["Member", "long"]],
  zset: [["Rank", "short"], ["Member", "long"], ["Score", "short"]],
  stream: [["ID", "short"], ["Fields", "long"]],
};

let searchedDb = "0";
let opened = { db: "0", id: "" };

/** @param {string} id */
function input(id) {
  return /** @type {HTMLInputElement} */ (byId(id));
}

/** @param {KeyFacts} key */
function ttlText({ ttl_ms: ms }) {
  if (ms === null) return "–";
  return ms < 0 ? "none" : format.duration(ms / 1000);
}

/** @type {[title: string, style: string, cell: (key: KeyFacts) => string][]} */
const FACTS = [
  ["Type", "", (key) => format.type(key.type)],
  ["TTL", "number", ttlText],
  ["Size", "number", (key) => (key.bytes === null ? "–" : format.bytes(key.bytes))],
  ["Shard", "number", (key) => String(key.shard_id ?? "–")],
];

/** @param {KeyPage} page @param {boolean} isFirst @returns {Child[]} */
function matchesView({ keys, next }, isFirst) {
  if (keys.length > 0) return [table(keys, [["Key", "half", (key) => keyLink(key, searchedDb)], ...FACTS])];
  if (next !== null) return [note(`No match so far; searched up to ${format.percent(Number(next) / CURSOR_END)}.`)];
  if (!isFirst) return [note("No more keys match.")];
  return [note("No key that you may access matches. Use *text* for part of a name, and \\[ for a bracket.")];
}

/** @param {ValuePage} page @returns {Child[]} */
function valueView(page) {
  const facts = [
    ...FACTS.map(([title, , cell]) => [title, cell(page)]),
    ["Slot", String(page.slot)],
    ["Database", opened.db],
    ...(page.length === null ? [] : [["Length", page.length.toLocaleString("en")]]),
  ];
  show(byId("key-name"), excerpt(page.name));
  show(byId("key-facts"), ...facts.map(([title, text]) =>
    element("div", {}, element("dt", {}, title), element("dd", {}, text))));
  byId("path-form").hidden = page.type !== JSON_TYPE;
  if (!page.rows) return [page.text ? element("pre", {}, page.text) : note("(empty)")];
  return [table(page.rows, COLUMNS[page.type].map(([title, style], i) => [title, style, (row) => excerpt(row[i])]))];
}

const matches = new Pager("matches", "SCAN and TYPE", matchesView, (page) => page.keys.length === 0);
const value = new Pager("value", "the commands that read this key", valueView);

/** @type {Record<string, string>} */
const CONTROLS = { "\\n": "\n", "\\r": "\r", "\\t": "\t" };
// A byte, a code point that is no surrogate, or any other character with its backslash.
const PATTERN_PART =
  /\\x(\p{AHex}{2})|\\u(?![dD][89a-fA-F])(\p{AHex}{4})|\\U00((?!00)(?:0\p{AHex}|10)\p{AHex}{4})|\\?./gsu;

/** Takes the escapes of the names shown. @param {string} pattern */
function encodePattern(pattern) {
  return pattern.replace(PATTERN_PART, (text, byte, short, long) => {
    if (byte) return `%${byte}`;
    const code = short ?? long;
    return encodeURIComponent(code ? String.fromCodePoint(parseInt(code, 16)) : CONTROLS[text] ?? text);
  });
}

function search() {
  searchedDb = String(Number(input("db").value));
  matches.open(`keys?db=${searchedDb}&type=${input("type").value}` +
    `&pattern=${encodePattern(input("pattern").value || "*")}`);
}

function readValue() {
  value.open(`key?db=${opened.db}&key=${opened.id}&path=${encodeURIComponent(input("path").value || ".")}`);
}

function closeKey() {
  show(byId("key-name"));
  show(byId("key-facts"));
  byId("path-form").hidden = true;
  input("path").value = "";
  value.close("Choose a key to see its value.");
}

function searchOnFirstVisit() {
  if (isOnOpenPage("matches") && !matches.isOpen) search();
}

function reset() {
  closeKey();
  matches.close("");
  searchOnFirstVisit();
}

export function startKeys() {
  for (const [id, action] of Object.entries({ search, "path-form": readValue })) {
    byId(id).addEventListener("submit", (event) => {
      event.preventDefault();
      action();
    });
  }
  document.addEventListener("click", ({ target }) => {
    const link = target instanceof Element && target.closest(".key-link");
    if (!(link instanceof HTMLElement)) return;
    closeKey();
    opened = { db: link.dataset.db ?? "0", id: link.dataset.key ?? "" };
    readValue();
    byId("value").scrollIntoView({ block: "nearest" });
  });
  addEventListener("hashchange", searchOnFirstVisit);
  onUserChange(reset);
  reset();
}
