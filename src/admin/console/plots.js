// The plots of throughput, latency and lag.

/** @import { Activity } from "./api.js" */
import { byId, element } from "./dom.js";
import * as format from "./format.js";

/**
 * @typedef {object} Plot
 * @property {string} title
 * @property {boolean} [isOfCluster]
 * @property {(value: number) => string} text
 * @property {number} topMin keeps noise from filling the plot
 * @property {{key: string, label: string, color: string, line?: keyof typeof DASHES, hidesZero?: boolean}[]} series
 */

const DASHES = { solid: [], dashed: [6, 4], dotted: [2, 3] };
const HEIGHT = 140;
const SPAN_MIN_MS = 30000;

/** @type {Plot[]} */
const PLOTS = [
  { title: "Throughput of leaders", isOfCluster: true, text: format.count, topMin: 10, series: [
    { key: "cluster_commands", label: "Commands/s", color: "--blue" }] },
  { title: "Requests per second", text: format.count, topMin: 10, series: [
    { key: "reads", label: "Reads", color: "--blue" },
    { key: "writes", label: "Writes", color: "--orange", line: "dashed" },
    { key: "others", label: "Other", color: "--muted", line: "dotted" },
    { key: "errors", label: "Errors", color: "--critical", hidesZero: true }] },
  { title: "Latency", text: format.latency, topMin: 1, series: [
    { key: "read_p99_ms", label: "Read p99", color: "--blue" },
    { key: "write_p99_ms", label: "Write p99", color: "--orange", line: "dashed" },
    { key: "read_p50_ms", label: "Read p50", color: "--blue", line: "dotted" },
    { key: "write_p50_ms", label: "Write p50", color: "--orange", line: "dotted" }] },
  { title: "Lag in log entries", text: format.count, topMin: 10, series: [
    { key: "apply_lag_entries", label: "Own replicas", color: "--blue" },
    { key: "follower_lag_entries", label: "Its followers", color: "--orange", line: "dashed" }] },
];

/** Read at each drawing, so that it follows the color scheme. @param {string} name */
function themeColor(name) {
  return () => getComputedStyle(document.body).getPropertyValue(name);
}

/** @param {Plot} plot @returns {uPlot.Series[]} */
function seriesOptions(plot) {
  return plot.series.map(({ label, color, line = "solid", hidesZero }) => ({
    label,
    stroke: themeColor(color),
    fill: plot.isOfCluster ? themeColor("--blue-wash") : undefined,
    width: 1.5,
    dash: DASHES[line].map((length) => length * devicePixelRatio),
    // A sample between two gaps has no line.
    points: { show: false, size: 4, fill: themeColor(color), filter: (chart, i) =>
      [...chart.data[i].keys()].filter((at) => [-1, 0, 1].every((step) =>
        (typeof chart.data[i][at + step] === "number") === (step === 0))) },
    value: (chart, hovered, i, at) => {
      const value = at === null ? chart.data[i]?.at(-1) : hovered;
      if (typeof value === "number") return plot.text(value);
      return hidesZero ? "0" : "–";
    },
  }));
}

/** @param {Plot} plot @returns {uPlot.Options} */
function chartOptions(plot) {
  const axis = { stroke: themeColor("--muted"), font: "11px Inter, system-ui, sans-serif", ticks: { show: false } };
  return {
    width: 200,
    height: HEIGHT,
    ms: 1,
    padding: [8, 22, 0, 0],
    cursor: { y: false, drag: { x: false, y: false }, sync: { key: "plots" }, points: { show: false } },
    legend: { markers: {
      width: 2,
      stroke: (_chart, i) => `var(${plot.series[i - 1].color})`,
      fill: () => "none",
      dash: (_chart, i) => plot.series[i - 1].line ?? "solid",
    } },
    scales: {
      x: { range: (_chart, first, last) => [Math.min(first, last - SPAN_MIN_MS), last] },
      y: { range: (_chart, _low, high) => [0, Math.max(1.1 * high, plot.topMin)] },
    },
    axes: [
      { ...axis, size: 24, space: 70, grid: { show: false }, values: (_chart, times) => times.map(format.clock) },
      { ...axis, size: 50, space: 28, grid: { stroke: themeColor("--line"), width: 1 },
        values: (_chart, values) => values.map(plot.text) },
    ],
    series: [{ class: "time" }, ...seriesOptions(plot)],
  };
}

const charts = PLOTS.map((plot) => {
  const area = element("div", {});
  const scope = plot.isOfCluster ? element("span", { class: "scope" }, "cluster") :
    element("span", { class: "scope own-node" });
  byId("plots").append(element("div", { class: "card" }, element("h2", {}, `${plot.title} `, scope), area));
  const chart = new uPlot(chartOptions(plot), [[], ...plot.series.map(() => [])], area);
  new ResizeObserver(() => {
    if (area.clientWidth > 0) chart.setSize({ width: area.clientWidth, height: HEIGHT });
  }).observe(area);
  return chart;
});

matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => {
  for (const chart of charts) chart.redraw();
});

/** @param {Activity} activity */
export function showPlots({ series }) {
  const times = (series.time_ms ?? []).map(Number);
  PLOTS.forEach((plot, i) => {
    const lines = plot.series.map(({ key, hidesZero }) =>
      (series[key] ?? []).map((value) => (hidesZero && value === 0 ? null : value)));
    charts[i].setData([times, ...lines]);
  });
}
