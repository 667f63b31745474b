// The timeline. Only audit events need a login, so the others are shown also without a quorum.

/** @import { Timeline, TimelineEvent } from "./api.js" */
import { getJson } from "./api.js";
import { missingNote } from "./cells.js";
import { byId, element, note, show, table } from "./dom.js";
import * as format from "./format.js";
import { pollOnPage } from "./pages.js";
import { startPanel } from "./session.js";

/** @type {Timeline} */
let cluster = { events: [], missing: [] };
/** @type {TimelineEvent[]} */
let audit = [];

function draw() {
  const kind = /** @type {HTMLSelectElement} */ (byId("event-kind")).value;
  const events = [...cluster.events, ...audit].filter((event) => !kind || event.kind === kind)
    .sort((a, b) => b.time_ms - a.time_ms);
  show(byId("events"), missingNote(cluster.missing), events.length === 0 ? note("No events.") : table(events, [
    ["Time", "short", (event) => format.moment(event.time_ms)],
    ["Node", "short number", (event) => String(event.node_id)],
    ["Kind", "short", (event) => element("span", { class: "scope" }, event.kind)],
    ["Event", "long", (event) => element("span", { class: event.is_failure ? "critical" : "" }, event.text)],
  ]));
}

/** @param {Timeline} body */
function showClusterEvents(body) {
  cluster = body;
  draw();
}

/** @param {{events: TimelineEvent[]}} body */
function showAuditEvents({ events }) {
  audit = events;
  draw();
  return [];
}

export function startTimeline() {
  byId("event-kind").addEventListener("change", draw);
  // main.js reports a node that does not answer.
  pollOnPage("events", () => getJson("console/events", 5000).then(showClusterEvents, () => {}));
  startPanel({
    id: "audit-access", path: "audit", rights: "ACL LOG, ACL LIST and CONFIG GET",
    view: showAuditEvents, clear: () => showAuditEvents({ events: [] }),
  });
}
