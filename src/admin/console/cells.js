// Elements that the tables of several pages share.

/** @import { Excerpt, KeyName, MissingNode } from "./api.js" */
import { element } from "./dom.js";
import * as format from "./format.js";

// Long text is cut after a few lines until it is clicked.
export const CLIPPED = { class: "clipped", tabindex: -1 };

/** @param {string} main @param {string} extra */
export function twoLines(main, extra) {
  return element("div", CLIPPED, main, extra && element("div", { class: "muted" }, extra));
}

/** @param {Excerpt} value */
export function excerpt({ text, omitted_bytes: omitted }) {
  return element("div", {},
    text ? element("code", CLIPPED, text) : element("span", { class: "muted" }, "(empty)"),
    omitted > 0 && element("span", { class: "muted" }, `and ${format.bytes(omitted)} more`));
}

/** A click opens the key in the key browser. @param {KeyName} key @param {number | string} db */
export function keyLink({ name, id }, db) {
  if (id === null) return element("div", { title: "The name is too long to open." }, excerpt(name));
  return element("a", { href: "#keys", class: "key-link", "data-key": id, "data-db": db }, excerpt(name));
}

/** @param {number} share from 0 to 1 @param {string} text */
export function gauge(share, text) {
  return element("span", { class: "gauge" }, element("progress", { value: share, "aria-hidden": "true" }), text);
}

/** @param {MissingNode[]} missing */
export function missingNote(missing) {
  const nodes = missing.map((node) => `node ${node.node_id} (${node.reason})`);
  return missing.length > 0 &&
    element("p", { class: "warning" }, `Missing: ${nodes.join(", ")}.`);
}
