// Search and the keys that lead through the page.
import { dialogIsOpen } from "./dialog.js";
import { address, checkbox, closeDialog, h, openDialog, redraw } from "./ui.js";

/** @typedef {import("./ui.js").Screen} Screen */
/** @typedef {import("./ui.js").Hit} Hit */

const HITS_SHOWN = 12;
const TYPING_PAUSE_MS = 120;

/** @param {Screen[]} screens */
export function openSearch(screens) {
  let text = "";
  let chosen = 0;
  let timer = 0;
  let asked = 0;
  /** @type {Hit[][]} by screen */
  const found = [];

  function hits() {
    const wanted = text.trim().toLowerCase();
    const rank = (/** @type {Hit} */ hit) => hit.title.toLowerCase() === wanted ? 0 : hit.title.toLowerCase().startsWith(wanted) ? 1 : 2;
    return [...screens.map((screen) => ({ title: screen.title, note: "screen", address: address([screen.name]) })), ...wanted ? found.flat() : []]
      .filter((hit) => hit.title.toLowerCase().includes(wanted)).sort((a, b) => rank(a) - rank(b)).slice(0, HITS_SHOWN);
  }
  function ask() {
    const question = text.trim();
    screens.forEach(async (screen, i) => {
      asked++;
      const answer = await screen.search?.(question).catch(() => []); // its own screen tells what is wrong
      asked--;
      if (question === text.trim()) found[i] = answer ?? [];
      redraw();
    });
    timer = 0;
  }
  function oninput(/** @type {Event} */ event) {
    text = /** @type {HTMLInputElement} */ (event.target).value;
    chosen = 0;
    clearTimeout(timer);
    timer = text.trim() ? window.setTimeout(ask, TYPING_PAUSE_MS) : 0;
  }
  function go(/** @type {Hit} */ hit) {
    closeDialog();
    location.hash = hit.address;
  }
  function onkeydown(/** @type {KeyboardEvent} */ event) {
    const all = hits();
    const step = { ArrowDown: 1, ArrowUp: all.length - 1 }[event.key];
    if (step !== undefined) chosen = (chosen + step) % (all.length || 1);
    else if (event.key === "Enter" && all[chosen]) go(all[chosen]);
    else return;
    event.preventDefault();
  }
  openDialog("Search", () => {
    const all = hits();
    return [
      h("input", { "aria-label": "Search", placeholder: "Search by name", role: "combobox", "aria-controls": "hits", autocomplete: "off",
        "aria-expanded": all.length > 0, "aria-activedescendant": all[chosen] && `hit-${chosen}`, spellcheck: "false", oninput, onkeydown }),
      h("ul.hits", { id: "hits", role: "listbox", "aria-label": "Results", hidden: all.length === 0 }, all.map((hit, i) =>
        h("li", { id: `hit-${i}`, role: "option", "aria-selected": i === chosen, onclick: () => go(hit) },
          h("span", {}, hit.title), h("span.note", {}, hit.note)))),
      all.length === 0 && h("p.empty", { role: "status" }, timer || asked ? "Searching…" : "Nothing has this name."),
    ];
  }, "search");
}

const keysAreOn = () => localStorage.getItem("keys") !== "off";

/** @param {Screen[]} screens */
export function openKeys(screens) {
  const rows = [["/", "Search"], ["j", "Next row"], ["k", "Previous row"], ["Enter", "Open the row"], ["?", "This list"],
    ...screens.map((screen) => [`g ${screen.key}`, screen.title])];
  openDialog("Keys", () => [
    h("dl.keys", {}, rows.map(([keys, text]) => h("div", {}, h("dt", {}, keys.split(" ").map((key) => h("kbd", {}, key))), h("dd", {}, text)))),
    checkbox("Use these keys", keysAreOn(), (on) => localStorage.setItem("keys", on ? "on" : "off")),
  ]);
}

/** @param {number} step */
function moveInTable(step) {
  const rows = /** @type {HTMLElement[]} */ ([...document.querySelectorAll("main tbody tr")]);
  const at = rows.findIndex((row) => row.contains(document.activeElement));
  rows[at < 0 ? 0 : at + step]?.focus();
}

/** @param {() => Screen[]} screens those that exist now */
export function listenToKeys(screens) {
  let previous = "";
  document.addEventListener("keydown", (event) => {
    const target = /** @type {HTMLElement} */ (event.target);
    const typing = target.matches("input:not([type=checkbox]), textarea, select");
    if (typing || event.ctrlKey || event.metaKey || event.altKey || dialogIsOpen() || !keysAreOn()) return;
    const screen = previous === "g" && screens().find(({ key }) => key === event.key);
    previous = screen ? "" : event.key;
    if (screen) location.hash = address([screen.name]);
    else if (event.key === "/") openSearch(screens());
    else if (event.key === "?") openKeys(screens());
    else if (event.key === "j" || event.key === "k") moveInTable(event.key === "j" ? 1 : -1);
    else if (event.key === "Enter" && target.matches("tr")) /** @type {HTMLElement | null} */ (target.querySelector("a, button"))?.click();
    else return;
    event.preventDefault();
  });
}
