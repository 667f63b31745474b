// Moves of slots and replicas, snapshot transfers and backups, with their progress.

/** @import { Activity, Backup, Group, Shard, Status } from "./api.js" */
import { byId, element, note, show } from "./dom.js";
import * as format from "./format.js";

const BACKUP_STALL_MS = 30000;

/**
 * @param {string} title
 * @param {string} detail
 * @param {number | null} share from 0 to 1; null: not known on this node
 */
function operation(title, detail, share) {
  return element("li", {},
    element("strong", {}, title),
    element("span", { class: "muted" }, detail),
    share !== null && element("span", { class: "bar" },
      element("progress", { "aria-label": title, value: share }), `${Math.floor(100 * share)}%`));
}

/** The totals are estimates, so this never reaches 1. @param {number} done @param {number} total */
function shareOf(done, total) {
  return Math.min(done / Math.max(total, 1), 0.99);
}

/** @param {string} slots such as "0-99,120" */
function countSlots(slots) {
  return format.sum(slots.split(",").map((range) => {
    const [first, last = first] = range.split("-").map(Number);
    return last - first + 1;
  }));
}

/** @param {string} text @param {string} reason */
function withReason(text, reason) {
  return reason ? `${text} · reason: ${reason}` : text;
}

/** @param {Shard} shard */
function slotMove(shard) {
  const slots = countSlots(shard.moving_slots);
  const title = `${format.plural(slots, "slot")} from shard ${shard.shard_id} to shard ${shard.moving_to}`;
  if (shard.is_handed_over) {
    return operation(title, withReason("Handed over; removing the old copy", shard.moving_reason), 0.99);
  }
  const keys = Math.round(shard.keys * slots / Math.max(shard.slot_count, 1));
  const copied = `${format.count(shard.keys_moved)} of about ${format.count(keys)} keys copied`;
  return operation(title, withReason(copied, shard.moving_reason), shareOf(shard.keys_moved, keys));
}

/** @param {Group} group @returns {[string, number]} */
function fetchProgress(group) {
  const keys = `${format.count(group.keys_fetched)} of ${format.count(group.fetching_keys)} keys`;
  return [`${keys} fetched, ${format.bytes(group.bytes_fetched)}`,
    shareOf(group.keys_fetched, group.fetching_keys)];
}

/**
 * Only the new replica knows how much of a snapshot it has, and the leader how much of the log.
 * @param {number[]} added
 * @param {Group | undefined} group
 * @returns {[string, number | null]}
 */
function replicaProgress(added, group) {
  if (added.length === 0) return ["Removing a replica", null];
  if (group?.fetching_snapshot) return fetchProgress(group);
  const match = group?.followers.find((follower) => added.includes(follower.node_id))?.match;
  if (group && match) {
    return [`Entries behind: ${format.count(Math.max(group.commit - match, 0))}`, shareOf(match, group.commit)];
  }
  return [`Copying; the progress is in the console of ${format.nodes(added)}`, null];
}

/** @param {Shard} shard @param {Group | undefined} group */
function replicaMove(shard, group) {
  const added = shard.wanted.filter((id) => !shard.replicas.includes(id));
  const removed = shard.replicas.filter((id) => !shard.wanted.includes(id));
  const title = `Replica of shard ${shard.shard_id}` +
    (removed.length > 0 ? ` from ${format.nodes(removed)}` : "") +
    (added.length > 0 ? ` to ${format.nodes(added)}` : "");
  const [detail, share] = replicaProgress(added, group);
  return operation(title, withReason(detail, shard.wanted_reason), share);
}

/** @param {Backup} backup @param {Status} status @param {number} nowMs */
function backupPart(backup, status, nowMs) {
  const shards = backup.groups.filter((group) => group.group_id !== 0);
  const sent = format.sum(shards.map((group) => group.keys));
  const total = format.sum(shards.map((group) => (group.is_complete ? group.keys :
    status.shards.find((shard) => shard.shard_id === group.group_id)?.keys ?? 0)));
  const isComplete = backup.groups.every((group) => group.is_complete);
  let state = "Sending";
  if (isComplete) state = "Sent";
  else if (!backup.is_open) state = "Stopped before the end";
  else if (nowMs - backup.read_ms > BACKUP_STALL_MS) state = `Not read since ${format.moment(backup.read_ms)}`;
  const done = shards.filter((group) => group.is_complete).length;
  return operation(`Backup of ${format.moment(backup.started_ms)}, the part on node ${status.node_id}`,
    `${state}: ${done} of ${format.plural(shards.length, "shard")}, ` +
    `${format.plural(sent, "key")}, ${format.bytes(backup.bytes)}`,
    isComplete ? 1 : shareOf(sent, total));
}

/** @param {Status} status @param {Activity} activity */
export function showOperations(status, activity) {
  const moving = status.shards.filter((shard) => String(shard.wanted) !== String(shard.replicas));
  const catchingUp = status.groups.filter((group) =>
    group.fetching_snapshot && !moving.some((shard) => shard.shard_id === group.group_id));
  const rows = [
    ...status.shards.filter((shard) => shard.moving_to).map(slotMove),
    ...moving.map((shard) =>
      replicaMove(shard, status.groups.find((group) => group.group_id === shard.shard_id))),
    ...catchingUp.map((group) => operation(
      `Snapshot of ${group.group_id === 0 ? "the system group" : `shard ${group.group_id}`} to node ${status.node_id}`,
      ...fetchProgress(group))),
    ...(activity.backup ? [backupPart(activity.backup, status, activity.now_ms)] : []),
  ];
  show(byId("operations"), rows.length > 0 ? element("ul", {}, ...rows) :
    note(`Nothing is moving, and node ${status.node_id} has had no part in a backup since it started.`));
  const steps = [...status.balancer_steps].reverse().map((step) => element("li", {}, step));
  show(byId("steps"), steps.length > 0 ? element("ul", { class: "muted" }, ...steps) : note("None."));
}
