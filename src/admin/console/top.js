// The busiest keys, commands and clients, and the scan for the largest keys.

/** @import { KeyScan, Traffic } from "./api.js" */
/** @import { Child } from "./dom.js" */
import { excerpt, gauge, keyLink, missingNote, twoLines } from "./cells.js";
import { byId, element, note, show, table } from "./dom.js";
import * as format from "./format.js";
import { errorNote, request, startPanel } from "./session.js";

const SCAN_RIGHTS = "SELECT, SCAN, TYPE and MEMORY USAGE on all keys";

/**
 * @template Row
 * @param {string} title
 * @param {Row[] | null} rows null: the user lacks `rights`
 * @param {string} rights
 * @param {[title: string, style: string, cell: (row: Row) => Child][]} columns
 */
function ranking(title, rows, rights, columns) {
  return element("div", {}, element("h3", {}, title),
    element("div", { class: "scroll", tabindex: 0, role: "group", "aria-label": title },
      rows?.length ? table(rows, columns) : note(rows ? "None." : `This needs the right to run ${rights}.`)));
}

/** @param {Traffic} traffic */
function busiestView(traffic) {
  /** @param {{calls: number}} row */
  const rate = ({ calls }) => format.count(1000 * calls / Math.max(traffic.window_ms, 1));
  /** @param {{calls: number}} row */
  const load = (row) => gauge(row.calls / Math.max(traffic.calls, 1), rate(row));
  return [
    element("div", {},
      note(`${rate(traffic)} commands/s, estimated from samples of the last ${format.duration(traffic.window_ms / 1000)}.`),
      missingNote(traffic.missing)),
    element("div", { class: "rankings" },
      ranking("Keys", traffic.keys, "SCAN and OBJECT FREQ", [
        ["Key", "half", (key) => keyLink(key, key.db)],
        ["DB", "number", (key) => String(key.db)],
        ["Shard", "number", (key) => String(key.shard_id)],
        ["Writes", "number", (key) => format.percent(key.writes / Math.max(key.calls, 1))],
        ["Calls/s", "number", load]]),
      ranking("Commands", traffic.commands, "INFO", [
        ["Command", "", (row) => row.command],
        ["Calls/s", "number", load]]),
      ranking("Clients", traffic.clients, "CLIENT LIST", [
        ["Client", "name", (client) => twoLines(client.host, client.name)],
        ["User", "name", (client) => twoLines(client.user, "")],
        ["Calls/s", "number", load]])),
  ];
}

/** @param {KeyScan} scan */
function scanSummary(scan) {
  let state = scan.running ? "is running" : "is complete";
  if (scan.problem) state = `ended early (${scan.problem})`;
  return `The scan of ${format.moment(scan.started_ms)} ${state}: ` +
    `${format.plural(scan.keys, "key")}, ${format.bytes(scan.bytes)}.` +
    (scan.prefixes_overflowed ? " There are too many prefixes, so their figures are lower bounds." : "");
}

/** @param {KeyScan} scan */
function largestView(scan) {
  byId("start-scan").toggleAttribute("disabled", scan.running);
  if (scan.started_ms === 0) return [note("A scan reads all keys at low priority. Keep this page open while it runs.")];
  /** @param {{bytes: number}} row */
  const size = ({ bytes }) => gauge(bytes / Math.max(scan.bytes, 1), format.bytes(bytes));
  return [note(scanSummary(scan)), element("div", { class: "rankings" },
    ranking("Largest keys", scan.largest_keys, SCAN_RIGHTS, [
      ["Key", "half", (key) => keyLink(key, key.db)],
      ["DB", "number", (key) => String(key.db)],
      ["Shard", "number", (key) => String(key.shard_id)],
      ["Type", "", (key) => format.type(key.type)],
      ["Size", "number", size]]),
    ranking("Prefixes", scan.prefixes, SCAN_RIGHTS, [
      ["Prefix", "half", (row) => (row.prefix.text ? excerpt(row.prefix) : note("(no prefix)"))],
      ["DB", "number", (row) => String(row.db)],
      ["Keys", "number", (row) => row.keys.toLocaleString("en")],
      ["Size", "number", size]]))];
}

export function startTop() {
  startPanel({ id: "busiest", path: "top", rights: "SCAN, OBJECT FREQ, INFO and CLIENT LIST", view: busiestView });
  startPanel({
    id: "largest", path: "bigkeys", rights: SCAN_RIGHTS, view: largestView,
    clear: () => byId("start-scan").toggleAttribute("disabled", true),
  });
  byId("start-scan").addEventListener("click", async () => {
    const scan = await request("bigkeys?start=1");
    if (scan) show(byId("largest"), ...(scan instanceof Error ? [errorNote(scan, SCAN_RIGHTS)] : largestView(scan)));
  });
}
