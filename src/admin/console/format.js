// Numbers, times and lists as short English text.

const COMPACT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const SHORT = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const LIST = new Intl.ListFormat("en-GB");
const CLOCK = new Intl.DateTimeFormat("en", { timeStyle: "medium", hourCycle: "h23" });
const DAY = new Intl.DateTimeFormat("en", { month: "short", day: "numeric" });

/** @param {number[]} values */
export function sum(values) {
  return values.reduce((total, value) => total + value, 0);
}

/** @param {number} value */
export function count(value) {
  return COMPACT.format(Math.round(value * 10) / 10);
}

/** @param {number} value @param {string} noun */
export function plural(value, noun) {
  return `${value.toLocaleString("en")} ${noun}${value === 1 ? "" : "s"}`;
}

/** @param {number} value */
export function bytes(value) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), units.length - 1);
  return `${SHORT.format(value / 1024 ** power)} ${units[power]}`;
}

/** @param {number} share 1 is 100% */
export function percent(share) {
  return `${SHORT.format(Math.round(share * 1000) / 10)}%`;
}

/** @param {string} name as TYPE gives it */
export function type(name) {
  return name === "ReJSON-RL" ? "JSON" : name;
}

/** @param {number} ms */
export function latency(ms) {
  if (ms >= 1000) return `${SHORT.format(ms / 1000)} s`;
  return ms >= 1 || ms === 0 ? `${SHORT.format(ms)} ms` : `${SHORT.format(ms * 1000)} µs`;
}

/** @param {number} seconds */
export function duration(seconds) {
  if (seconds < 120) return `${Math.floor(seconds)} s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)} min`;
  return seconds < 172800 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86400)} days`;
}

/** In the browser's time zone. @param {number} unixMs */
export function clock(unixMs) {
  return CLOCK.format(unixMs);
}

/** With the day, unless it is today. @param {number} unixMs */
export function moment(unixMs) {
  const isToday = new Date(unixMs).toDateString() === new Date().toDateString();
  return isToday ? clock(unixMs) : `${DAY.format(unixMs)} ${clock(unixMs)}`;
}

/** "node 1", "nodes 1, 2 and 3". @param {number[]} ids */
export function nodes(ids) {
  return `${ids.length === 1 ? "node" : "nodes"} ${LIST.format(ids.map(String))}`;
}

/** Starts with a capital letter and ends with a period. @param {string} text */
export function sentence(text) {
  return text.charAt(0).toUpperCase() + text.slice(1) + (text.endsWith(".") ? "" : ".");
}
