// The cluster's health in one sentence, with its reasons and totals.

/** @import { Shard, Status } from "./api.js" */
import { byId, element, note, show } from "./dom.js";
import * as format from "./format.js";

const SYMBOLS = { good: "✓", warning: "!", critical: "✕" };
const REASONS_MAX = 5;

/** @param {Status} status */
function servingShards(status) {
  return status.shards.filter((shard) => shard.slot_count > 0);
}

/** @param {Shard} shard @param {number[]} down */
function hasQuorum(shard, down) {
  return 2 * shard.replicas.filter((id) => !down.includes(id)).length > shard.replicas.length;
}

/** "2 of 8 shards have". @param {number} some @param {number} all */
function shardsHave(some, all) {
  return all === 1 ? "the shard has" : `${some} of ${all} shards ${some === 1 ? "has" : "have"}`;
}

/** @param {Status} status @returns {[keyof typeof SYMBOLS, string]} */
function judge(status) {
  const shards = servingShards(status);
  if (shards.length === 0) return ["warning", `node ${status.node_id} is not in a cluster yet`];
  const down = status.nodes.filter((node) => !node.is_connected).map((node) => node.node_id);
  const unreachable = `${format.nodes(down)} ${down.length === 1 ? "is" : "are"} unreachable`;
  const lost = shards.filter((shard) => !hasQuorum(shard, down)).length;
  if (lost > 0) return ["critical", `${unreachable}, and ${shardsHave(lost, shards.length)} no quorum`];
  const leaderless = shards.filter((shard) => shard.leader === 0).length;
  if (leaderless > 0) {
    const cause = down.length > 0 ? `${unreachable}, and ` : "";
    return ["critical", `${cause}${shardsHave(leaderless, shards.length)} no known leader`];
  }
  const available = `${shards.length === 1 ? "the shard is" : `all ${shards.length} shards are`} available`;
  if (down.length > 0) return ["warning", `${unreachable}, but ${available}`];
  const unfit = status.nodes.filter((node) => node.problem).map((node) => node.node_id);
  if (unfit.length > 0) return ["warning", `${format.nodes(unfit)} ${unfit.length === 1 ? "is" : "are"} unfit to lead`];
  if (!status.healthy) return ["warning", `node ${status.node_id} reports a problem`];
  const up = status.nodes.length === 1 ? "the node is" : `all ${status.nodes.length} nodes are`;
  return ["good", `${up} up, and ${available}`];
}

/** @param {Status} status */
function reasons(status) {
  const all = status.healthy ? [] : [
    ...status.nodes.filter((node) => node.problem).map((node) => `node ${node.node_id}: ${node.problem}`),
    ...status.problems,
    ...status.groups.filter((group) => group.problem).map((group) =>
      `${group.group_id === 0 ? "system group" : `shard ${group.group_id}`}: ${group.problem}`),
  ];
  if (all.length <= REASONS_MAX) return all;
  return [...all.slice(0, REASONS_MAX - 1), `and ${all.length - REASONS_MAX + 1} more in /status`];
}

/** @param {Status} status */
function showTotals(status) {
  const shards = servingShards(status);
  const led = shards.filter((shard) => shard.leader !== 0);
  const archive = status.archive;
  const totals = {
    "Nodes up": `${status.nodes.filter((node) => node.is_connected).length}/${status.nodes.length}`,
    Shards: String(shards.length),
    Keys: format.count(format.sum(shards.map((shard) => shard.keys))),
    Size: format.bytes(format.sum(shards.map((shard) => shard.bytes))),
    "Leader load": `${format.count(format.sum(led.map((shard) => shard.commands_per_second)))}/s`,
    ...(archive?.location && {
      "Restorable to": archive.newest_ms ? `${format.duration(archive.age_ms / 1000)} ago` : "none yet",
    }),
  };
  show(byId("totals"), ...Object.entries(totals).map(([name, value]) =>
    element("div", {}, element("dt", {}, name), element("dd", {}, value))));
}

/** @param {Status} status */
export function showHealth(status) {
  const [level, text] = judge(status);
  const tolerance = status.fault_tolerance?.summary;
  show(byId("health"),
    element("span", { class: `symbol ${level}`, role: "img", "aria-label": level }, SYMBOLS[level]),
    element("div", {},
      element("p", { id: "verdict" }, format.sentence(text)),
      tolerance && note(format.sentence(tolerance)),
      element("ul", { class: "muted" }, ...reasons(status).map((reason) => element("li", {}, reason)))));
  showTotals(status);
  document.title = `${SYMBOLS[level]} Seshat node ${status.node_id}`;
}
