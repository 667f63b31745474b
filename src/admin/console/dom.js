// Builds and updates elements. Strings always become text nodes, never markup.

/** @typedef {Node | string | false | null | undefined} Child */

/** @param {string} id */
export function byId(id) {
  const found = document.getElementById(id);
  if (!found) throw new Error(`the page has no #${id}`);
  return found;
}

/** @param {Child[]} children */
function toNodes(children) {
  return children.flatMap((child) => {
    if (!child) return [];
    return typeof child === "string" ? document.createTextNode(child) : child;
  });
}

/**
 * @param {string} tag
 * @param {Record<string, string | number>} attributes
 * @param {Child[]} children
 */
export function element(tag, attributes, ...children) {
  const created = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) created.setAttribute(name, String(value));
  created.append(...toNodes(children));
  return created;
}

/** @param {ChildNode} current @param {Node} wanted */
function update(current, wanted) {
  if (current.isEqualNode(wanted)) return;
  if (!(current instanceof Element && wanted instanceof Element) ||
      current.tagName !== wanted.tagName) {
    current.replaceWith(wanted);
    return;
  }
  for (const name of current.getAttributeNames()) {
    if (!wanted.hasAttribute(name)) current.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) current.setAttribute(name, value);
  show(current, ...wanted.childNodes);
}

/**
 * Sets the children of `parent`. Unchanged nodes stay, and so do focus and selected text.
 * @param {Element} parent
 * @param {Child[]} children
 */
export function show(parent, ...children) {
  const current = [...parent.childNodes];
  const wanted = toNodes(children);
  wanted.forEach((node, i) => (i < current.length ? update(current[i], node) : parent.append(node)));
  for (const extra of current.slice(wanted.length)) extra.remove();
}

/** @param {string} text */
export function note(text) {
  return element("p", { class: "muted" }, text);
}

/**
 * @template Row
 * @param {Row[]} rows
 * @param {[title: string, style: string, cell: (row: Row) => Child][]} columns
 */
export function table(rows, columns) {
  const titles = columns.map(([title, style]) => element("th", { scope: "col", class: style }, title));
  const lines = rows.map((row) =>
    element("tr", {}, ...columns.map(([, style, cell]) => element("td", { class: style }, cell(row)))));
  return element("table", {},
    element("thead", {}, element("tr", {}, ...titles)), element("tbody", {}, ...lines));
}
