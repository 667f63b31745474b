// The table of every node's latency, resources and version.

/** @import { MissingNode, NodeFigures } from "./api.js" */
/** @import { Child } from "./dom.js" */
import { getJson } from "./api.js";
import { byId, element, show, table } from "./dom.js";
import * as format from "./format.js";
import { pollOnPage } from "./pages.js";

/** @param {string} main @param {string} extra */
function withMuted(main, extra) {
  return element("span", {}, main, element("span", { class: "muted" }, ` ${extra}`));
}

/** @param {number | null} p50 @param {number | null} p99 */
function quantiles(p50, p99) {
  return p50 === null || p99 === null ? "–" : `${format.latency(p50)} / ${format.latency(p99)}`;
}

/** @param {number} part @param {number} whole */
function bytesOf(part, whole) {
  return whole === 0 ? "–" : withMuted(format.bytes(part), `of ${format.bytes(whole)}`);
}

/** @param {(node: NodeFigures) => Child} cell @returns {(node: NodeFigures | MissingNode) => Child} */
function unlessMissing(cell) {
  return (node) => ("reason" in node ? "–" : cell(node));
}

/** @param {{nodes: NodeFigures[], missing: MissingNode[]}} body */
function showNodes({ nodes, missing }) {
  show(byId("resources"), table([...nodes, ...missing].sort((a, b) => a.node_id - b.node_id), [
    ["Node", "", (node) => `Node ${node.node_id}`],
    ["Version", "", (node) => ("reason" in node ?
      element("span", { class: "critical" }, `Missing: ${node.reason}`) : withMuted(node.version, node.commit))],
    ["Requests/s", "number", unlessMissing((node) => format.count(node.requests_per_second))],
    ["Read p50 / p99", "number", unlessMissing((node) => quantiles(node.read_p50_ms, node.read_p99_ms))],
    ["Write p50 / p99", "number", unlessMissing((node) => quantiles(node.write_p50_ms, node.write_p99_ms))],
    ["CPU", "number", unlessMissing((node) => format.percent(node.cpu_cores))],
    ["Memory", "number", unlessMissing((node) => bytesOf(node.memory_bytes, node.memory_total_bytes))],
    ["Free disk", "number", unlessMissing((node) => bytesOf(node.disk_free_bytes, node.disk_total_bytes))],
  ]));
}

export function startNodes() {
  // main.js reports a node that does not answer.
  pollOnPage("resources", () => getJson("console/nodes", 5000).then(showNodes, () => {}));
}
