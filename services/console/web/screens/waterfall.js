// The spans of a trace on one time axis, with their attempts, waits and log records.
import { address, button, clip, code, count, duration, facts, h, link, plural, section, state, time } from "../ui.js";
import { attributesOf, statusOf } from "./trace_tree.js";

/** @typedef {import("../ui.js").Child} Child */
/** @typedef {import("./trace_tree.js").Item} Item */
/** @typedef {import("./trace_tree.js").LogRecord} LogRecord */
/** @typedef {import("./trace_tree.js").Tree} Tree */
/** @typedef {{key: string, item: Item, record?: undefined} | {key: string, item?: Item, record: LogRecord}} Row */

const ROWS_AT_ONCE = 200;
const INDENT_MAX = 16;
const COLOURS = 6;
const WORTH_SAYING_NS = 1_000_000n;
const COMMON_FIELDS = ["time", "level", "msg", "trace_id", "span_id"];

/** "EchoService.Speak" of "Recv.examples.echo.v1.EchoService.Speak". @param {import("./trace_tree.js").Span} span */
export function shortName({ name = "" }) {
  return clip(/^(Recv|Sent|Attempt)\./.test(name) ? name.split(".").slice(-2).join(".") : name, 100) || "(no name)";
}

/** @param {Item} item @returns {bigint} how long it waited for a worker or a connection */
function waitOf({ span, lengthNs }) {
  const digits = attributesOf(span).get("draft.waited_ns") ?? "";
  const ns = /^\d+$/.test(digits) ? BigInt(digits) : 0n;
  return ns < lengthNs ? ns : lengthNs;
}

/** @param {Item} item @returns {[title: string, remark: string]} */
function wordsOf(item) {
  const { span, parent } = item;
  const attributes = attributesOf(span);
  const remarks = [attributes.get("server.address"), attributes.get("db.query.text"), attributes.get("http.response.status_code"),
    attributes.has("draft.delivery") && `delivery ${attributes.get("draft.delivery")}`,
    waitOf(item) >= WORTH_SAYING_NS && `waited ${duration(waitOf(item))}`];
  let title = span.name?.startsWith("Sent.") ? `→ ${shortName(span)}` : shortName(span);
  if (span.name?.startsWith("Attempt.")) {
    const before = parent?.children[parent.children.indexOf(item) - 1];
    const pauseNs = before ? item.startNs - before.startNs - before.lengthNs : 0n;
    title = `attempt ${clip(attributes.get("draft.attempt") ?? "1", 10)}`;
    remarks.push(attributes.has("draft.hedge") && "hedged", pauseNs >= WORTH_SAYING_NS && `after a pause of ${duration(pauseNs)}`);
  }
  return [title, clip(remarks.filter(Boolean).join(", "), 120)];
}

/** @param {bigint} lengthNs @returns {number[]} three to six round times from 0 */
function ticksOf(lengthNs) {
  const length = Math.max(Number(lengthNs), 1000);
  const power = 10 ** Math.floor(Math.log10(length / 5));
  const step = power * ([1, 2, 5].find((factor) => length / (power * factor) <= 5) ?? 10);
  return Array.from({ length: Math.floor(0.92 * length / step) + 1 }, (_, n) => n * step);
}

/** @param {Item} item @param {Tree} tree @returns {Child} */
function spanDetails({ span, part, id, startNs, lengthNs, children }, tree) {
  const attributes = [...attributesOf(span)].map(([name, value]) => /** @type {[string, Child]} */ ([clip(name, 100), clip(value, 2000)]));
  return facts([
    ["Name", clip(span.name ?? "", 500)],
    ["Process", part.pid ? link(address(["services", part.name ?? "", part.pid]), part.address || part.pid) : part.address],
    ["Begins", [time(startNs, true), ` (after ${duration(startNs - tree.startNs)})`]],
    ["Lasts", `${count(lengthNs / 1000n)} µs`],
    ["Kind", span.kind?.replace("SPAN_KIND_", "").toLowerCase()],
    ["Span id", h("span.mono", {}, id)],
    ["Spans inside", children.length > 0 && children.length],
    ...attributes,
  ]);
}

export class Waterfall {
  /** @param {import("../ui.js").View} view its parameter `span` names the row whose details are shown */
  constructor(view) {
    this.view = view;
    this.opened = view.query.span;
    /** @type {Set<string>} ids of spans whose children are hidden */
    this.folded = new Set();
    this.shown = ROWS_AT_ONCE;
  }

  /** @param {Tree} tree @returns {Row[]} */
  rowsOf({ items, loose }) {
    /** @type {Row[]} */
    const rows = [];
    let hiddenBelow = Infinity;
    for (const item of items) {
      if (item.depth > hiddenBelow) continue;
      hiddenBelow = this.folded.has(item.id) ? item.depth : Infinity;
      rows.push({ key: item.id, item });
      if (!this.folded.has(item.id)) item.records.forEach((record, i) => rows.push({ key: `${item.id}.${i}`, item, record }));
    }
    loose.forEach((record, i) => rows.push({ key: `.${i}`, record }));
    return rows;
  }

  /** @param {string} key @param {Child} text */
  opener(key, text) {
    return button(text, () => {
      this.opened = this.opened === key ? "" : key;
      this.view.replaceAddress({ span: this.opened });
    }, { class: "link", "aria-expanded": this.opened === key });
  }

  /** @param {Item} item @param {(ns: bigint) => string} share of the axis @returns {[name: Child, length: Child, lane: Child]} */
  spanCells(item, share) {
    const [title, remark] = wordsOf(item);
    const status = statusOf(item.span);
    const isFolded = this.folded.has(item.id);
    const fold = item.children.length + item.records.length > 0 && button(isFolded ? "▸" : "▾",
      () => this.folded.delete(item.id) || this.folded.add(item.id), { class: "fold quiet", "aria-label": `What is inside ${title}`, "aria-expanded": !isFolded });
    return [
      [fold, h("span.words", {}, this.opener(item.id, title), status !== "OK" && state("bad", clip(status, 40)), remark && h("span.note", {}, remark))],
      duration(item.lengthNs),
      h("span.length", { class: `${status === "OK" ? "" : "failed"} ${item.span.kind === "SPAN_KIND_CLIENT" ? "call" : ""}`, style: { width: share(item.lengthNs) } },
        waitOf(item) > 0n && h("span.wait", { style: { width: `${100 * Number(waitOf(item)) / Number(item.lengthNs)}%` } })),
    ];
  }

  /** @param {string} key @param {LogRecord} record @returns {[name: Child, length: Child, lane: Child]} */
  recordCells(key, { level, message, fields, timeNs }) {
    const tone = level === "warn" ? "warn" : ["error", "fatal", "panic"].includes(level) ? "bad" : "idle";
    const others = Object.entries(fields).filter(([name]) => ![...COMMON_FIELDS, "module", "method", "service"].includes(name));
    return [
      h("span.words", {}, state(tone, clip(level, 10)), this.opener(key, clip(message, 200) || "(no message)"),
        h("span.note", {}, clip(others.map(([name, value]) => `${name}=${typeof value === "string" ? value : JSON.stringify(value)}`).join(" "), 80))),
      "",
      timeNs !== undefined && h("span.moment", { class: tone }, h("span.sign", {})),
    ];
  }

  /** @param {Row} row @param {Tree} tree @param {string[]} services @returns {Child} */
  describeRow({ key, item, record }, tree, services) {
    const share = (/** @type {bigint} */ ns) => `${Math.max(0, Math.min(100, 100 * Number(ns) / (Number(tree.lengthNs) || 1)))}%`;
    const [name, length, lane] = record ? this.recordCells(key, record) : this.spanCells(item, share);
    const service = (record ?? item).part.name ?? "";
    const depth = item ? item.depth + (record ? 1 : 0) : 0;
    const startNs = record ? record.timeNs ?? tree.startNs : item.startNs;
    const classes = `colour${Math.max(0, services.indexOf(service)) % COLOURS} ${record ? "record" : "span"} ${this.opened === key ? "chosen" : ""}`;
    return [
      h("tr", { key, tabindex: -1, class: classes },
        h("td.name", { style: { "--depth": String(Math.min(depth, INDENT_MAX)) } }, h("div", {}, name)),
        h("td.service", {}, clip(service, 40)),
        h("td.number", {}, length),
        h("td.lane", {}, !record && h("span.unseen", {}, `after ${duration(startNs - tree.startNs)}`),
          h("div", { style: { "--start": share(startNs - tree.startNs) } }, lane))),
      this.opened === key && h("tr.details", { key: `${key} details` }, h("td", { colspan: 4 },
        record ? code(JSON.stringify(record.fields, null, 2), "Log record") : spanDetails(item, tree))),
    ];
  }

  /** @param {Tree} tree @returns {Child} */
  describe(tree) {
    const rows = this.rowsOf(tree);
    const services = [...new Set(tree.items.map(({ part }) => part.name ?? ""))];
    const ticks = ticksOf(tree.lengthNs);
    const percentOf = (/** @type {number} */ ns) => `${100 * ns / Math.max(Number(tree.lengthNs), 1000)}%`;
    const key = (/** @type {string} */ classes, /** @type {string} */ text, /** @type {Child} */ inside) =>
      h("span.key", {}, h("span.length", { class: classes }, inside), text);
    return section("Waterfall", { actions: h("span.bar.note.colour0", {}, key("", "work", ""), key("call", "call", ""),
      key("", "waiting", h("span.wait", {})), key("failed", "failed", "")) },
    h("div.scroll", {}, h("table.waterfall", { "aria-label": "Waterfall", style: { "--step": percentOf(ticks[1] ?? Number(tree.lengthNs)) } },
      h("thead", {}, h("tr", {}, h("th", { scope: "col" }, "Span"), h("th", { scope: "col" }, "Service"), h("th.number", { scope: "col" }, "Duration"),
        h("th.lane", { scope: "col" }, h("span.unseen", {}, "Start"),
          h("div", { "aria-hidden": true }, ticks.map((ns) => h("span", { style: { left: percentOf(ns) } }, ns ? duration(ns) : "0")))))),
      h("tbody", {}, rows.slice(0, this.shown).flatMap((row) => this.describeRow(row, tree, services))))),
    rows.length > this.shown && h("div.pages", {}, h("span.note", {}, `${count(this.shown)} of ${plural(rows.length, "row")}`),
      button("Show more", () => this.shown += ROWS_AT_ONCE)));
  }
}
