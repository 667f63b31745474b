// The map of zones, nodes and replicas, and the table of shards.

/** @import { Member, Shard, Status } from "./api.js" */
import { byId, element, note, show, table } from "./dom.js";
import * as format from "./format.js";

/** @type {Status | null} */
let shown = null;
let selectedShard = 0;

/** @param {string} host */
function isLoopback(host) {
  return /^(localhost|127\.[\d.]+|\[::1\])$/.test(host);
}

/**
 * The node's name, as a link to its console if its address can work from this browser.
 * @param {Member} node
 */
export function nodeLink(node) {
  const name = `Node ${node.node_id}`;
  const anyHost = /^(0\.0\.0\.0|\[::\])(?=:)/;
  const address = node.admin_address.replace(anyHost, () => node.internal_address.replace(/:\d+$/, ""));
  const host = /^([\w.-]+|\[[\da-f:.]+\]):\d+$/i.exec(address)?.[1];
  if (node.is_self || !host || (isLoopback(host) && !isLoopback(location.hostname))) {
    return element("span", {}, name);
  }
  return element("a", { href: `${location.protocol}//${address}/` }, name);
}

/** @param {Shard} shard @param {number} id */
function replicaTile(shard, id) {
  const traits = Object.entries({
    leader: shard.leader === id,
    leaderless: shard.leader === 0,
    arriving: !shard.replicas.includes(id),
    departing: !shard.wanted.includes(id),
    selected: shard.shard_id === selectedShard,
  }).filter(([, applies]) => applies).map(([trait]) => trait);
  return element("span", { class: ["tile", ...traits].join(" "), "data-shard": shard.shard_id },
    String(shard.shard_id));
}

/** @param {Member} node */
function nodeBadge(node) {
  if (!node.is_connected) return element("span", { class: "badge critical" }, "✕ Unreachable");
  if (node.problem) return element("span", { class: "badge warning" }, "Unfit");
  if (node.state === "joining") return element("span", { class: "badge warning" }, "Joining");
  if (node.state === "leaving") return element("span", { class: "badge warning" }, "Leaving");
  return element("span", { class: "badge good" }, "✓ Up");
}

/** @param {Member} node @param {Shard[]} allShards */
function nodeCard(node, allShards) {
  const id = node.node_id;
  const shards = allShards.filter((shard) => shard.replicas.includes(id) || shard.wanted.includes(id));
  const led = shards.filter((shard) => shard.leader === id);
  const load = format.sum(led.map((shard) => shard.commands_per_second));
  const figures = `${format.plural(shards.length, "replica")} · leads ${led.length}`;
  return element("article", { class: node.is_connected ? "node" : "node down", "data-node": id },
    element("div", { class: "node-title" },
      element("strong", {}, nodeLink(node)),
      node.is_self && element("span", { class: "scope" }, "this node"),
      element("span", { class: "muted address" }, node.client_address),
      nodeBadge(node)),
    element("div", { class: "tiles", role: "img", "aria-label": figures },
      ...shards.map((shard) => replicaTile(shard, id))),
    note(`${figures} · ${format.count(load)} commands/s`));
}

/** @param {Status} status */
function zoneBoxes(status) {
  const zones = [...new Set(status.nodes.map((node) => node.zone ?? ""))].sort();
  return zones.map((zone) => {
    const members = status.nodes.filter((node) => (node.zone ?? "") === zone);
    return element("div", { class: "zone" },
      zones.some(Boolean) && element("h3", {}, zone ? `Zone ${zone}` : "No zone"),
      element("div", { class: "nodes" }, ...members.map((node) => nodeCard(node, status.shards))));
  });
}

/** @param {Shard | undefined} shard */
function describe(shard) {
  if (!shard) return "Point at a shard to see its replicas and size.";
  return [
    `Shard ${shard.shard_id}: ${format.plural(shard.slot_count, "slot")}`,
    shard.leader === 0 ? "no known leader" : `led by node ${shard.leader}`,
    `on ${format.nodes(shard.replicas)}`,
    format.plural(shard.keys, "key"),
    format.bytes(shard.bytes),
    `${format.count(shard.commands_per_second)} commands/s`,
  ].join(" · ");
}

function drawMap() {
  if (!shown) return;
  show(byId("map"), ...zoneBoxes(shown));
  show(byId("shard-detail"), describe(shown.shards.find((shard) => shard.shard_id === selectedShard)));
}

/** @param {Status} status */
export function showMap(status) {
  shown = status;
  drawMap();
  show(byId("shards"), table(status.shards, [
    ["Shard", "number", (shard) => String(shard.shard_id)],
    ["Slots", "long", (shard) => shard.slots],
    ["Leader", "", (shard) => (shard.leader === 0 ? "none" : `node ${shard.leader}`)],
    ["Replicas", "", (shard) => shard.replicas.join(", ")],
    ["Keys", "number", (shard) => shard.keys.toLocaleString("en")],
    ["Size", "number", (shard) => format.bytes(shard.bytes)],
    ["Commands/s", "number", (shard) => format.count(shard.commands_per_second)],
  ]));
}

/** @param {number} shard 0: none */
function select(shard) {
  if (shard === selectedShard) return;
  selectedShard = shard;
  drawMap();
}

byId("map").addEventListener("pointerover", ({ target }) => {
  if (target instanceof HTMLElement && target.dataset.shard) select(Number(target.dataset.shard));
});
// A finger leaves as soon as it has tapped.
byId("map").addEventListener("pointerleave", ({ pointerType }) => {
  if (pointerType === "mouse") select(0);
});
