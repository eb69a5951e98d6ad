// The log of one instance, live, and its log level.
import { PROCESS } from "../platform.js";
import { call } from "../rpc.js";
import { action, address, button, dctl, h, input, link, liveness, notice, plural, section, select, state, table, time } from "../ui.js";

/** @typedef {import("./instance.js").Subject} Subject */
/** @typedef {{number: number, text: string, fields: Record<string, any>}} Entry */

const FIRST = 200;
const KEPT = 2000;
const LEVELS = ["trace", "debug", "info", "warn", "error"];
const OWN_COLUMN = ["time", "level", "module", "msg", "trace_id", "span_id"];

/** @param {Subject} subject @param {string} method @param {object} request */
export function processCommand({ instance }, method, request) {
  return dctl("call", [`${PROCESS}/${method}`], { data: JSON.stringify(request), endpoint: instance.value?.address });
}

/** @param {Subject} subject @returns {import("../ui.js").Action} */
function setLevel(subject) {
  const request = { module: subject.view.query.module ?? "", level: "debug" };
  return {
    title: "Set the log level", verb: "Set",
    body: () => [h("p", {}, "The level holds for this instance until it ends."),
      input("Module", request.module, (module) => request.module = module.trim(), { placeholder: "all" }),
      select("Level", request.level, [...LEVELS, "off"], (level) => request.level = level)],
    command: () => processCommand(subject, "SetLogLevel", request),
    run: () => call(subject.target, `${PROCESS}/SetLogLevel`, request).then(() => `The log level of ${request.module || "all modules"} is ${request.level}.`),
  };
}

/** @param {Entry} entry */
function message({ fields }) {
  return [fields.msg, Object.entries(fields).filter(([name, value]) => value !== "" && !OWN_COLUMN.includes(name)).map(([name, value]) =>
    [" ", h("span.soft", {}, `${name}=`), typeof value === "string" ? value : JSON.stringify(value)]),
  fields.trace_id && [" ", link(address(["traces", String(fields.trace_id)]), "trace")]];
}

/** @param {Subject} subject */
export function openLog(subject) {
  const { view, target } = subject;
  /** @type {Entry[]} newest first */
  let entries = [];
  let numbered = 0;
  let lost = 0;
  let begun = false;

  function follow() {
    view.watch(target, `${PROCESS}/Logs`, () => {
      begun = false;
      return { last: FIRST, follow: true, level: view.query.level, module: view.query.module };
    }, (/** @type {{records?: string[], leftOut?: string}} */ { records = [], leftOut = "0" }) => {
      // Each opening begins with the last records again. Those that are shown keep their rows.
      const numbers = new Map(begun ? [] : entries.map(({ text, number }) => [text, number]));
      const fresh = records.map((text) => ({ number: numbers.get(text) ?? ++numbered, text, fields: JSON.parse(text) })).reverse();
      entries = [...fresh, ...begun ? entries : []].slice(0, KEPT);
      lost = begun ? lost + Number(leftOut) : 0;
      begun = true;
    });
  }
  function narrow(/** @type {import("../view.js").Query} */ query) {
    view.set(query);
    entries = [];
    follow();
  }
  const paused = () => view.watching?.stopped.signal.aborted;
  follow();
  return () => section("Log", { note: liveness(view.watching), actions: [
    button(paused() ? "Resume" : "Pause", () => paused() ? follow() : view.watching?.stop()), action("Set log level", () => setLevel(subject))] },
  h("div.bar", {},
    select("Show", view.query.level ?? "", [["", "all levels"], ...LEVELS.slice(1).map((level) => /** @type {[string, string]} */ ([level, `${level} and above`]))],
      (level) => narrow({ level })),
    input("Of module", view.query.module ?? "", (module) => narrow({ module }), { type: "search", placeholder: "any" }),
    input("With text", view.query.text ?? "", (text) => view.set({ text }), { type: "search", class: "wide" })),
  lost > 0 && notice("warn", `${plural(lost, "record")} came too fast to be shown.`),
  table({
    label: "Log", rows: entries.filter(({ text }) => text.toLowerCase().includes((view.query.text ?? "").toLowerCase())),
    key: (entry) => entry.number, empty: "No record so far.", pageRows: 50,
    columns: [
      ["Time", ({ fields }) => time(fields.time, true), "soft"],
      ["Level", ({ fields: { level } }) => state(level === "warn" ? "warn" : ["error", "fatal"].includes(level) ? "bad" : level === "info" ? "busy" : "idle", level)],
      ["Module", ({ fields }) => fields.module, "soft nowrap"],
      ["Message", message, "mono wide"],
    ],
  }));
}
