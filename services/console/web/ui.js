// The parts that screens are made of. A screen imports this file and rpc.js.
import { closeDialog, openDialog, toast } from "./dialog.js";
import { h } from "./dom.js";
import { clip, clock, count, NONE, toDate } from "./format.js";
import { codeOf, reason } from "./rpc.js";

export * from "./charts.js";
export { closeDialog, openDialog, toast } from "./dialog.js";
export { difference } from "./diff.js";
export { h, redraw } from "./dom.js";
export * from "./format.js";
export { address } from "./view.js";

/** @typedef {import("./dom.js").Child} Child */
/** @typedef {import("./view.js").View} View */
/** @typedef {"ok" | "warn" | "bad" | "busy" | "idle"} Tone */
/** @typedef {{title: string, note?: string, address: string}} Hit */
/**
 * @typedef {object} Screen
 * @property {string} name the first part of its addresses
 * @property {string} title
 * @property {string} key that follows `g`
 * @property {string} [service] the screen exists only while a service of this name is registered
 * @property {(view: View) => () => Child} open starts polls and returns the function that describes the screen
 * @property {(text: string) => Promise<Hit[]>} [search] the page drops the hits whose title lacks the text
 */

const PAGE_ROWS = 100;
const TEXT_SHOWN = 20000;

/** Who looks at the page, and what belongs to the open view. */
export const page = {
  viewer: false,
  /** @type {View | undefined} */
  view: undefined,
  /** @type {Map<string, number>} by its label, the page that a table shows and whether a long text is shown in full */
  places: new Map(),
};

/** @param {string} href @param {...Child} children */
export function link(href, ...children) {
  return h("a", { href: href.startsWith("#/") ? href : undefined }, children);
}

/** A sign and a word. @param {Tone} tone @param {Child} word */
export function state(tone, word) {
  return h("span.state", { class: tone }, h("span.sign", { "aria-hidden": true }), word);
}

/** Local time. UTC appears under the pointer and in the row that has the focus.
 * @param {import("./format.js").Moment} moment @param {boolean} [milliseconds] */
export function time(moment, milliseconds = false) {
  const date = toDate(moment);
  return date ? h("time", { datetime: date.toISOString(), tabindex: -1 }, clock(date, milliseconds)) : NONE;
}

/** The top of a screen. @param {Child} title @param {{above?: [string, string][], beside?: Child, note?: Child, actions?: Child}} [parts] */
export function heading(title, { above = [], beside, note, actions } = {}) {
  return h("div.heading", {},
    h("div", {}, above.length > 0 && h("nav.crumbs", { "aria-label": "Breadcrumb" }, above.map(([text, href]) => link(href, text))),
      h("div.title", {}, h("h1", { tabindex: -1 }, title), beside), note && h("p.note", {}, note)),
    actions && h("div.bar", {}, actions));
}

/** A card with a title. @param {string} title @param {{note?: Child, actions?: Child}} parts @param {...Child} children */
export function section(title, { note, actions }, ...children) {
  return h("section.card", { key: title, "data-title": title },
    h("div.head", {}, h("h2", {}, title), note && h("span.note", {}, note), actions && h("div.bar", {}, actions)), children);
}

/** @param {Tone} tone @param {...Child} children */
export function notice(tone, ...children) {
  return h("div.notice", { class: tone, role: tone === "bad" ? "alert" : "status" },
    h("span.sign", { "aria-hidden": true }), h("div", {}, children));
}

/** @param {...Child} children */
export function empty(...children) {
  return h("div.empty", {}, children);
}

/** Names and values. A pair without a value is left out. @param {[string, Child][]} pairs */
export function facts(pairs) {
  return h("dl.facts", {}, pairs.map(([name, value]) => (value || value === 0) && h("div", {}, h("dt", {}, name), h("dd", {}, value))));
}

/** @param {unknown} error */
export function failure(error) {
  const lead = { permission_denied: "Not allowed", unauthenticated: "Not signed in", not_found: "Not found" }[codeOf(error)];
  return notice("bad", h("strong", {}, lead ?? "Cannot load this"), ": ", reason(error));
}

/**
 * The value of a poll; before it a placeholder or the error; after an error the last value, marked as stale.
 * @template T @param {import("./view.js").Poll<T>} poll @param {(value: T) => Child} show @returns {Child}
 */
export function loaded(poll, show) {
  if (poll.loadedAt === 0 || codeOf(poll.error) === "not_found") {
    return poll.error ? failure(poll.error) : h("div.loading", { "aria-busy": true }, "Loading…");
  }
  return [Boolean(poll.error) && notice("warn", h("strong.stale", {}, "Not updated since ", time(new Date(poll.loadedAt))), ": ", reason(poll.error)),
    show(/** @type {T} */ (poll.value))];
}

/** Whether a stream is open. @param {import("./view.js").Watch | undefined} watch */
export function liveness(watch) {
  if (!watch || watch.stopped.signal.aborted) return state("idle", "paused");
  return watch.error ? state("warn", `interrupted: ${reason(watch.error)}`) : state("ok", "live");
}

/** @param {Child} text @param {(event: Event) => unknown} onclick @param {import("./dom.js").Attributes} [attributes] */
export function button(text, onclick, attributes = {}) {
  return h("button", { type: "button", onclick, ...attributes }, text);
}

/** @param {Child} note @param {(() => unknown) | false} back @param {(() => unknown) | false} next */
function pageBar(note, back, next) {
  return (back || next) && h("div.pages", {}, h("span.note", {}, note),
    button("Previous", () => back && back(), { "aria-disabled": !back }), button("Next", () => next && next(), { "aria-disabled": !next }));
}

/** The way through a list that the server gives in pages. Send `token` with each request. */
export class Pages {
  /** @param {View} view */
  constructor(view) {
    this.view = view;
    this.tokens = [""];
  }

  get token() {
    return this.tokens[this.tokens.length - 1];
  }

  /** @param {string[]} [tokens] of the pages up to the one to show; by default the first */
  go(tokens = [""]) {
    this.tokens = tokens;
    return this.view.refresh();
  }

  /** @param {string} [next] the token of the following page */
  bar(next) {
    return pageBar(`Page ${this.tokens.length}`, this.tokens.length > 1 && (() => this.go(this.tokens.slice(0, -1))),
      !!next && (() => next === this.token || this.go([...this.tokens, next])));
  }
}

/**
 * @template T @typedef {[title: string, cell: (row: T) => Child, classes?: string]} Column
 * Classes: number (to the right), mono, wide (takes the rest), fit (as wide as its text), nowrap, soft, actions (its title is not shown).
 */

/**
 * A table whose rows are updated in place. It shows long lists in pages, and on a phone each row is a card.
 * @template T
 * @param {{label: string, rows: T[], key: (row: T) => string | number, columns: (Column<T> | false)[], empty?: Child,
 *   rowClass?: (row: T) => string | false, pageRows?: number}} table
 */
export function table({ label, rows, key, columns, empty: nothing = "None.", rowClass, pageRows = PAGE_ROWS }) {
  if (rows.length === 0) return empty(nothing);
  const shown = /** @type {Column<T>[]} */ (columns.filter(Boolean));
  const index = Math.min(page.places.get(label) ?? 0, Math.ceil(rows.length / pageRows) - 1);
  const [first, last] = [index * pageRows, Math.min(rows.length, (index + 1) * pageRows)];
  return [
    h("div.scroll", {}, h("table", { "aria-label": label },
      h("thead", {}, h("tr", {}, shown.map(([title, , classes]) => h("th", { scope: "col", class: classes }, h("span", {}, title))))),
      h("tbody", {}, rows.slice(first, last).map((row) => h("tr", { key: key(row), tabindex: -1, class: rowClass?.(row) },
        shown.map(([title, cell, classes]) => h("td", { "data-label": title, class: classes }, cell(row)))))))),
    pageBar(`${count(first + 1)} to ${count(last)} of ${count(rows.length)}`,
      index > 0 && (() => page.places.set(label, index - 1)), last < rows.length && (() => page.places.set(label, index + 1))),
  ];
}

/** Text in a fixed font. Of a long one only the start is shown at first. @param {string} text @param {string} label */
export function code(text, label) {
  const whole = text.length <= TEXT_SHOWN || page.places.has(label);
  return [h("pre.code", { tabindex: 0, role: "group", "aria-label": label }, whole ? text : clip(text, TEXT_SHOWN)),
    !whole && h("div.pages", {}, button(`Show all ${count(text.length)} characters`, () => page.places.set(label, 1)))];
}

/** @param {(value: string) => unknown} change */
const withValue = (change) => (/** @type {Event} */ event) => change(/** @type {HTMLInputElement} */ (event.target).value);

/** A labelled field. With `rows` it has several lines.
 * @param {string} label @param {string} value @param {(value: string) => unknown} change @param {import("./dom.js").Attributes} [attributes] */
export function input(label, value, change, { class: classes, ...attributes } = {}) {
  return h("label.field", { class: classes }, h("span", {}, label), h(attributes.rows ? "textarea" : "input",
    { name: label, value, oninput: withValue(change), autocomplete: "off", autocapitalize: "off", spellcheck: "false", ...attributes }));
}

/** @param {string} label @param {string} value @param {(string | [value: string, text: string])[]} options @param {(value: string) => unknown} change */
export function select(label, value, options, change) {
  return h("label.field", {}, h("span", {}, label), h("select", { name: label, value, onchange: withValue(change) },
    options.map((option) => typeof option === "string" ? [option, option] : option)
      .map(([choice, text]) => h("option", { key: choice, value: choice }, text))));
}

/** @param {string} label @param {boolean} checked @param {(checked: boolean) => unknown} change @param {boolean} [bare] hides the label */
export function checkbox(label, checked, change, bare = false) {
  const onchange = (/** @type {Event} */ event) => change(/** @type {HTMLInputElement} */ (event.target).checked);
  return h("label.check", {}, h("input", { type: "checkbox", name: label, checked, onchange }), h("span", { class: bare && "unseen" }, label));
}

/** A few choices side by side.
 * @param {string} label @param {string} value @param {[value: string, text: string][]} options @param {(value: string) => unknown} change */
export function choices(label, value, options, change) {
  return h("div.choices", { role: "group", "aria-label": label },
    options.map(([choice, text]) => button(text, () => change(choice), { "aria-pressed": choice === value })));
}

/** Links to the parts of a screen. @param {string} current @param {[name: string, text: Child, address: string][]} parts */
export function tabs(current, parts) {
  return h("nav.tabs", { "aria-label": "Parts of this screen" },
    parts.map(([name, text, href]) => h("a", { href, "aria-current": name === current && "page" }, text)));
}

/** @param {Event} event @param {string} text */
async function copy(event, text) {
  const shown = /** @type {Element} */ (event.currentTarget).previousElementSibling;
  try {
    await navigator.clipboard.writeText(text);
    toast("The command is copied.");
  } catch { // over plain HTTP there is no clipboard
    if (shown) getSelection()?.selectAllChildren(shown);
  }
}

/** A command line with a button that copies it. @param {string} text from `dctl()` */
export function command(text) {
  const words = clip(text, 2000).split(/(?<= )(--?[a-z][\w-]{0,24})/).map((part, i) => i % 2 ? h("span.nowrap", {}, part) : part);
  return h("div.command", {}, h("code", {}, words),
    button("Copy", (event) => copy(event, text), { class: "quiet", "aria-label": `Copy: ${clip(text, 80)}` }));
}

/** @param {string} text */
export function sameWithDctl(text) {
  return text !== "" && h("div.same", {}, h("span.note", {}, "The same with dctl"), command(text));
}

/**
 * @typedef {object} Action
 * @property {string} title of the dialog: "Delete route shop"
 * @property {string} verb on the button that does it
 * @property {() => Child} [body] what will happen, and fields
 * @property {string | (() => string)} command the same with dctl; "" while none would do the same
 * @property {string} [name] has to be typed first; for actions that delete
 * @property {() => Promise<string>} run returns the sentence that reports success. What it throws is shown in the dialog.
 */

/** Asks before an action, runs it, and loads the screen again. @param {Action} action */
export function confirmAction({ title, verb, body, command: line, name, run }) {
  let typed = "";
  let running = false;
  let problem = "";
  const ready = () => !running && (name === undefined || typed === name);
  async function onsubmit(/** @type {Event} */ event) {
    event.preventDefault();
    if (!ready()) return;
    const form = /** @type {Element} */ (event.target);
    running = true;
    problem = "";
    try {
      toast(await run());
      if (form.isConnected) closeDialog();
    } catch (error) {
      problem = reason(error);
      if (!form.isConnected) toast(`${title} failed: ${problem}`);
    }
    running = false;
    getSelection()?.removeAllRanges();
    await page.view?.refresh();
  }
  openDialog(title, () => h("form", { onsubmit }, body?.(),
    name !== undefined && input(`Type ${name} to confirm`, typed, (value) => typed = value, { name: "confirm", autofocus: true }),
    problem && notice("bad", problem),
    sameWithDctl(typeof line === "string" ? line : line()),
    h("div.bar.end", {}, button("Cancel", closeDialog),
      h("button", { class: name === undefined ? "primary" : "danger", "aria-disabled": !ready(), autofocus: name === undefined }, verb))));
}

/**
 * A button for something that changes the platform. For a viewer it is switched off and says why.
 * @param {string} text @param {() => Action} describe is called when it is pressed @param {import("./dom.js").Attributes} [attributes]
 */
export function action(text, describe, attributes = {}) {
  const refusal = "A viewer cannot change anything.";
  return page.viewer ? button(text, () => toast(refusal), { ...attributes, "aria-disabled": true, title: refusal })
    : button(text, () => document.querySelector("main[aria-busy]") || confirmAction(describe()), attributes); // busy: it is being left
}
