// Shows the pages of a route that has a cursor, with buttons to step through them.

/** @import { Child } from "./dom.js" */
import { byId, element, note, show } from "./dom.js";
import { isOnOpenPage } from "./pages.js";
import { errorNote, request } from "./session.js";

export class Pager {
  #path = "";
  /** Of the pages up to the current one. Each load has its own array. @type {string[]} */
  #cursors = [];
  /** @type {string | null} */
  #next = null;
  #label = element("span", { class: "muted" });
  #back = element("button", { type: "button", class: "previous" }, "Previous");
  #forward = element("button", { type: "button", class: "next" }, "Next");
  #bar = element("div", { class: "pager" }, this.#label, this.#back, this.#forward);

  /**
   * @param {string} id of the element that shows the page
   * @param {string} rights the commands that the route needs
   * @param {(page: any, isFirst: boolean) => Child[]} view
   * @param {(page: any) => boolean} isEmpty such a page is skipped, unless the user has left
   */
  constructor(id, rights, view, isEmpty = () => false) {
    this.id = id;
    this.rights = rights;
    this.view = view;
    this.isEmpty = isEmpty;
    byId(id).after(this.#bar);
    this.#back.addEventListener("click", () => this.#load(this.#cursors.slice(0, -1)));
    this.#forward.addEventListener("click", () => this.#load([...this.#cursors, this.#next ?? "0"]));
  }

  get isOpen() {
    return this.#cursors.length > 0;
  }

  /** @param {string} path with a query, but without the cursor */
  open(path) {
    this.#path = path;
    this.close("Loading…");
    void this.#load(["0"]);
  }

  /** @param {string} text */
  close(text) {
    this.#cursors = [];
    this.#bar.hidden = true;
    show(byId(this.id), note(text));
  }

  /** @param {string[]} cursors */
  async #load(cursors) {
    this.#cursors = cursors;
    for (const button of [this.#back, this.#forward]) button.toggleAttribute("disabled", true);
    const page = await request(`${this.#path}&cursor=${cursors.at(-1)}`);
    if (page === null || this.#cursors !== cursors) return;
    const isFirst = cursors.length === 1;
    show(byId(this.id), ...(page instanceof Error ? [errorNote(page, this.rights)] : this.view(page, isFirst)));
    byId(this.id).scrollTop = 0;
    this.#next = page.next ?? null;
    if (this.#next !== null && this.isEmpty(page) && isOnOpenPage(this.id)) {
      void this.#load([...cursors.slice(0, -1), this.#next]);
      return;
    }
    show(this.#label, `Page ${cursors.length}`);
    this.#back.toggleAttribute("disabled", isFirst);
    this.#forward.toggleAttribute("disabled", this.#next === null);
    this.#bar.hidden = isFirst && this.#next === null;
  }
}
