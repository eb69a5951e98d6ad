// Traces: the recent ones of all processes, and one as a waterfall.
import { CONSOLE, services } from "../platform.js";
import { call } from "../rpc.js";
import { address, button, checkbox, choices, clip, dctl, duration, empty, h, heading, input, link, loaded, notice, plural, sameWithDctl, section,
  select, state, table, tile, time } from "../ui.js";
import { arrange, lengthOf, statusOf, summarize, traceIdOf } from "./trace_tree.js";
import { shortName, Waterfall } from "./waterfall.js";

/** @typedef {import("../ui.js").Child} Child */
/** @typedef {import("../ui.js").View} View */
/** @typedef {import("./trace_tree.js").Part} Part */

const LISTED = 100;
const SPANS_ASKED = 300;
const EVERY_MS = 3000;
const MS_PER_PROCESS = 250; // each load asks every process, so many of them are asked less often
const TYPING_MS = 500;
/** @type {[string, string][]} milliseconds */
const LENGTHS = [["", "any time"], ["10", "10 ms"], ["100", "100 ms"], ["1000", "1 s"], ["10000", "10 s"]];

/** @param {Part} part @returns {string} */
const nameOf = ({ name = "", address: at }) => clip(name, 100) + (at ? ` at ${clip(at, 100)}` : "");

/** @param {Part[]} parts @returns {Child} */
function silentNotice(parts) {
  const silent = parts.filter((part) => part.error);
  return silent.length > 0 && notice("warn", h("strong", {}, `${plural(silent.length, "process", "processes")} did not answer, so spans may be missing.`),
    silent.slice(0, 5).map((part) => `\n${nameOf(part)}: ${clip(part.error ?? "", 300)}`));
}

/** @param {string} [service] empty = all @returns {number} */
function periodMs(service) {
  const processes = services().filter(({ name }) => !service || name === service).reduce((n, { instances = 0 }) => n + instances, 0);
  return Math.max(EVERY_MS, processes * MS_PER_PROCESS);
}

/** @param {View} view */
async function loadList({ query: { show, service, least, name } }) {
  const spans = { method: name, atLeastNs: 1e6 * (Number(least) || 0), failed: show === "failed", slowOrFailed: show === "slow", limit: SPANS_ASKED };
  /** @type {{parts?: Part[]}} */
  const { parts = [] } = await call("", `${CONSOLE}/Traces`, { spans, service });
  return { parts, traces: summarize(parts).slice(0, LISTED) };
}

/** @param {ReturnType<typeof summarize>} traces @returns {Child} */
function traceTable(traces) {
  const longest = Math.max(1, ...traces.map(({ span }) => Number(lengthOf(span))));
  return table({
    label: "Traces", rows: traces, key: (trace) => trace.id,
    empty: "No process has such a trace. Each keeps a sample of its calls, and those that were slow or failed.",
    columns: [
      ["Trace", ({ id, span }) => link(address(["traces", id]), shortName(span))],
      ["Status", ({ span, failed }) => statusOf(span) !== "OK" ? state("bad", clip(statusOf(span), 40))
        : failed ? state("warn", `OK, ${plural(failed, "span")} failed`) : state("ok", "OK"), "nowrap"],
      ["Services", ({ part, services: all }) => clip([...new Set([part.name, ...all])].join(", "), 200), "wide soft"],
      ["Duration", ({ span }) => h("span.meter", {}, duration(lengthOf(span)),
        h("span.track", {}, h("span.fill", { style: { width: `${100 * Number(lengthOf(span)) / longest}%` } }))), "number"],
      ["Time", (trace) => time(trace.startNs, true)],
    ],
  });
}

/** @param {View} view */
function openList(view) {
  let following = true;
  let asked = "";
  let askedAt = 0;
  /** @type {ReturnType<typeof loadList> | undefined} kept also if it has failed, so that a failure causes no more calls */
  let last;
  let failed = false;
  const poll = view.poll(() => {
    const due = (following || failed) && performance.now() - askedAt >= periodMs(view.query.service);
    if (!last || due || asked !== view.with({})) {
      [asked, askedAt, failed] = [view.with({}), performance.now(), false];
      last = loadList(view);
      last.catch(() => failed = true);
    }
    return last;
  }, EVERY_MS);
  let wanted = view.query.name ?? "";
  let typing = 0;
  function filter(/** @type {string} */ text) {
    wanted = text;
    clearTimeout(typing);
    typing = window.setTimeout(() => view.set({ name: text }), TYPING_MS);
  }
  let typed = "";
  function go(/** @type {string} */ text) {
    typed = text;
    const id = traceIdOf(text);
    if (id) location.hash = address(["traces", id]);
  }
  return () => {
    const { show = "", service = "", least = "", name = "" } = view.query;
    const names = [...new Set([...services().map((known) => known.name), service])].filter(Boolean);
    return [
      heading("Traces", { note: "What one request has caused, in all services.",
        actions: input("Go to", typed, go, { placeholder: "trace id or traceparent", size: 32, "aria-invalid": typed !== "" }) }),
      section("Recent traces", { note: following && periodMs(service) > EVERY_MS && `loaded about every ${Math.round(periodMs(service) / 1000)} s`,
        actions: checkbox("Keep up to date", following, (on) => following = on) },
        h("div.bar", {},
          choices("Which traces", show, [["", "Newest"], ["slow", "Slow or failed"], ["failed", "Failed"]], (value) => view.set({ show: value })),
          select("Service", service, [["", "all"], ...names.map((one) => /** @type {[string, string]} */ ([one, clip(one, 40)]))],
            (value) => view.set({ service: value })),
          select("At least", least, LENGTHS, (value) => view.set({ least: value })),
          input("Name contains", wanted, filter, { type: "search", class: "wide" })),
        loaded(poll, ({ parts, traces }) => [silentNotice(parts), traceTable(traces)])),
      sameWithDctl(dctl("trace", [], { all: !show, failed: show === "failed", service, "at-least": least && `${least}ms`, method: name })),
    ];
  };
}

/** @param {import("./trace_tree.js").Tree} tree @param {Part[]} parts @returns {Child} */
function remarksOn({ clocks }, parts) {
  return [
    silentNotice(parts),
    [...clocks].map(([part, ns]) => notice("warn", h("strong", {}, `The clock of ${nameOf(part)} is ` +
      `${duration(ns < 0n ? -ns : ns)} ${ns < 0n ? "behind" : "ahead"}.`), " Its spans were moved into the call that caused them.")),
    parts.map((part) => part.leftOut && notice("warn", `${plural(part.leftOut, "older span or record", "older spans and records")} ` +
      `of ${nameOf(part)} left out.`)),
  ];
}

/** @param {import("./trace_tree.js").Tree} tree @returns {Child} */
function tilesOf({ items, loose, startNs, lengthNs }) {
  const repeats = items.filter(({ span }) => span.attributes?.some(({ key, value }) => key === "draft.attempt" && value?.intValue !== "1"));
  const failed = items.filter(({ span }) => statusOf(span) !== "OK");
  return items.length > 0 && h("div.tiles", {},
    tile("Duration", duration(lengthNs), { note: ["from ", time(startNs, true)] }),
    tile("Spans", items.length, { note: `in ${plural(new Set(items.map(({ part }) => part.name)).size, "service")}` }),
    tile("Failed spans", failed.length),
    tile("Further attempts", repeats.length),
    tile("Log records", items.reduce((n, item) => n + item.records.length, loose.length)));
}

/** @param {View} view @param {string} given */
function openTrace(view, given) {
  const id = traceIdOf(given);
  const above = /** @type {[string, string][]} */ ([["Traces", "#/traces"]]);
  if (!id) return () => [heading("No such trace", { above }), notice("bad", "A trace id has 32 hexadecimal digits.")];
  const waterfall = new Waterfall(view);
  const poll = view.poll(async () => {
    /** @type {{parts?: Part[]}} */
    const { parts = [] } = await call("", `${CONSOLE}/Trace`, { traceId: id });
    return { parts, tree: arrange(parts) };
  }, 0);
  return () => {
    const root = poll.value?.tree.items[0]?.span;
    return [
      heading(root ? shortName(root) : "Trace", { above, note: h("span.mono", {}, id), actions: button("Load again", () => poll.refresh()),
        beside: root && state(statusOf(root) === "OK" ? "ok" : "bad", clip(statusOf(root), 40)) }),
      loaded(poll, ({ parts, tree }) => [remarksOn(tree, parts), tilesOf(tree),
        tree.items.length + tree.loose.length > 0 ? waterfall.describe(tree) : h("div.card", {},
          empty("No process that answered has this trace. It was neither sampled nor slow nor failed, newer ones have displaced it, or its process has ended."))]),
      sameWithDctl(dctl("trace", [id])),
    ];
  };
}

/** @type {import("../ui.js").Screen} */
export const traces = {
  name: "traces",
  title: "Traces",
  key: "t",
  open: (view) => view.path[0] ? openTrace(view, view.path[0]) : openList(view),
  async search(text) {
    const id = traceIdOf(text);
    return id ? [{ title: text, note: "trace", address: address(["traces", id]) }] : [];
  },
};
