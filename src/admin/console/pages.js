// Shows the page that the URL's fragment names.

import { poll } from "./api.js";
import { byId } from "./dom.js";

function showPage() {
  const pages = [...document.querySelectorAll(".page")];
  const open = pages.find((page) => page.id === `page-${location.hash.slice(1)}`) ?? pages[0];
  for (const page of pages) {
    page.toggleAttribute("hidden", page !== open);
    document.querySelector(`nav [href="${page.id.replace("page-", "#")}"]`)
      ?.setAttribute("aria-current", page === open ? "page" : "false");
  }
}

/** @param {string} id */
export function isOnOpenPage(id) {
  return byId(id).closest(".page[hidden]") === null;
}

/**
 * Calls `step` when the page of element `id` opens, and then regularly while it is open.
 * @param {string} id
 * @param {() => Promise<void>} step
 * @returns {() => Promise<void>} makes an extra call
 */
export function pollOnPage(id, step) {
  const refresh = async () => {
    if (isOnOpenPage(id)) await step();
  };
  addEventListener("hashchange", refresh);
  void poll(refresh);
  return refresh;
}

addEventListener("hashchange", showPage);
showPage();
