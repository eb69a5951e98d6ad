// The one dialog of the page, and the line that reports what an action did.
import { drawNow, h, redraw } from "./dom.js";

/** @typedef {import("./dom.js").Child} Child */

const TOAST_MS = 8000;

/** @type {{title: string, body: () => Child, kind: string, id: number} | undefined} */
let current;
let opened = 0;
let message = "";
let timer = 0;

const element = () => /** @type {HTMLDialogElement} */ (document.querySelector("dialog"));

/** @param {string} title @param {() => Child} body is called at every drawing @param {string} [kind] a class */
export function openDialog(title, body, kind = "") {
  closeDialog();
  current = { title, body, kind, id: ++opened };
  drawNow();
  for (const area of element().querySelectorAll("textarea")) area.setSelectionRange(0, 0); // else it shows its end
  element().showModal();
}

export function closeDialog() {
  current = undefined;
  element()?.close();
  redraw();
}

export function dialogIsOpen() {
  return element()?.open ?? false;
}

/** @param {string} text */
export function toast(text) {
  message = text;
  clearTimeout(timer);
  if (text) timer = window.setTimeout(() => toast(""), TOAST_MS);
  redraw();
}

export function overlays() {
  return [
    h("dialog", { class: current?.kind, "aria-label": current?.title, onclose: () => dialogIsOpen() || closeDialog() },
      current && h("div", { key: current.id }, h("h2", {}, current.title), current.body(),
        h("button.close.quiet", { type: "button", "aria-label": "Close", onclick: closeDialog }, "×"))),
    h("div.toast", { role: "status" }, message && h("p", {}, message)),
  ];
}
