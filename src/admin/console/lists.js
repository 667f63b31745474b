// The slow commands of all nodes, and the clients of this one.

/** @import { Client, MissingNode, SlowCommand } from "./api.js" */
import { CLIPPED, missingNote, twoLines } from "./cells.js";
import { element, note, table } from "./dom.js";
import * as format from "./format.js";
import { startPanel } from "./session.js";

/** @param {string[]} words */
function commandLine(words) {
  return element("code", CLIPPED, words.map((word) => (/^\S+$/.test(word) ? word : `"${word}"`)).join(" "));
}

/** @param {{entries: SlowCommand[], missing: MissingNode[]}} slowLog */
function slowLogView({ entries, missing }) {
  if (entries.length === 0) {
    return [missingNote(missing), note("No command has taken longer than slowlog-log-slower-than.")];
  }
  return [missingNote(missing), table(entries, [
    ["Time", "", (entry) => format.moment(1000 * entry.time_s)],
    ["Node", "number", (entry) => String(entry.node_id)],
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

export function startLists() {
  startPanel({ id: "slowlog", path: "cluster-slowlog", rights: "SLOWLOG GET", view: slowLogView });
  startPanel({ id: "clients", path: "clients", rights: "CLIENT LIST", view: clientsView });
}
