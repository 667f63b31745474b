// Polls the node that served the page, and shows what it reports.

/** @import { Activity, Status } from "./api.js" */
import { getJson, HttpError, poll } from "./api.js";
import { byId, element, show } from "./dom.js";
import * as format from "./format.js";
import { showHealth } from "./health.js";
import { startKeys } from "./keys.js";
import { startLists } from "./lists.js";
import { nodeLink, showMap } from "./map.js";
import { startNodes } from "./nodes.js";
import { showOperations } from "./operations.js";
import { showPlots } from "./plots.js";
import { startLogin } from "./session.js";
import { startTimeline } from "./timeline.js";
import { startTop } from "./top.js";

const TIMEOUT_MS = 5000;

/** @type {{status: Status, at: number} | null} */
let latest = null;

/** @param {Status} status @param {Activity} activity */
function showReport(status, activity) {
  latest = { status, at: Date.now() };
  document.body.classList.remove("stale");
  document.querySelector("main")?.removeAttribute("hidden");
  show(byId("outage"));
  show(byId("identity"), [
    `Node ${status.node_id}`,
    status.cluster_id && `cluster ${status.cluster_id.slice(0, 8)}`,
    `version ${status.version}`,
    `up ${format.duration(status.uptime_s)}`,
  ].filter(Boolean).join(" · "));
  show(byId("freshness"), `Updated ${format.clock(latest.at)}`);
  for (const label of document.querySelectorAll(".own-node")) show(label, `node ${status.node_id}`);
  showHealth(status);
  showMap(status);
  showPlots(activity);
  showOperations(status, activity);
}

/** The last report stays on the page. @param {unknown} error */
function showOutage(error) {
  const name = latest ? `Node ${latest.status.node_id}` : "The node";
  const others = latest?.status.nodes.filter((node) => !node.is_self).map(nodeLink)
    .filter((link) => link.hasAttribute("href")) ?? [];
  document.body.classList.add("stale");
  document.title = `? ${name} is not answering`;
  show(byId("freshness"), latest && `Stale since ${format.moment(latest.at)}`);
  show(byId("outage"),
    element("strong", {}, error instanceof HttpError ? format.sentence(error.message) : `${name} is not answering.`),
    latest && ` This page shows its last report, from ${format.moment(latest.at)}.`,
    " Retrying.",
    others.length > 0 && element("span", { class: "others" }, "Other consoles:", ...others));
}

void poll(() => Promise.all([getJson("status", TIMEOUT_MS), getJson("console/activity", TIMEOUT_MS)])
  .then(([status, activity]) => showReport(status, activity), showOutage));
startLogin();
startNodes();
startLists();
startTop();
startTimeline();
startKeys();
