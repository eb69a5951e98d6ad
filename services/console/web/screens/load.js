// The load of a service or of one instance.
import { address, bytes, count, duration, h, link, NONE, percent, rate, sparkline, state, table, tile } from "../ui.js";

/** @typedef {import("../platform.js").Series} Series */
/** @typedef {import("../platform.js").Service} Service */
/** @typedef {Record<string, number | undefined>} Load by the names of the series, and in their units */

/** @param {Record<string, string> | undefined} sums a draft.process.v1.Load @returns {Load} */
export function loadOf(sums) {
  if (!sums) return {};
  const perSecond = (/** @type {string} */ name) => Number(sums[name] ?? 0) / (Number(sums.durationNs) / 1e9 || 1);
  return { calls: perSecond("calls"), errors: perSecond("errors"), refused: perSecond("refused"), cpu: perSecond("cpuNs") / 1e9,
    p50: Number(sums.p50Ns ?? 0) / 1e9, p99: Number(sums.p99Ns ?? 0) / 1e9, memory: Number(sums.memoryBytes ?? 0) };
}

const seconds = (/** @type {number} */ n) => n > 0 ? duration(n * 1e9) : NONE;
const known = (/** @type {number | undefined} */ n, /** @type {(n: number) => string} */ format) => n === undefined ? NONE : format(n);

/** Begins when the first instance ran, which its memory shows. @param {Series[]} series @param {string} name */
function valuesOf(series, name) {
  const [values, memory] = [name, "memory"].map((wanted) => series.find((one) => one.name === wanted)?.values ?? []);
  return memory.some(Boolean) ? values.slice(memory.findIndex(Boolean)) : [];
}

/** @param {Load} load */
function errorShare({ calls, errors = 0 }) {
  if (!calls) return NONE;
  return errors / calls > 0.05 ? state("warn", percent(errors / calls)) : percent(errors / calls);
}

/** @template T @param {(row: T) => Load} load @returns {import("../ui.js").Column<T>[]} */
export function loadColumns(load) {
  return [
    ["Calls/s", (row) => known(load(row).calls, rate), "number"],
    ["Errors", (row) => errorShare(load(row)), "number"],
    ["p99", (row) => known(load(row).p99, seconds), "number"],
    ["CPU", (row) => known(load(row).cpu, percent), "number"],
    ["Memory", (row) => known(load(row).memory, bytes), "number"],
  ];
}

/** @param {Load} load @param {Series[]} [series] */
export function loadTiles(load, series = []) {
  /** @param {string} name @param {(n: number) => string} format */
  function course(name, format) {
    const values = valuesOf(series, name);
    const top = Math.max(0, ...values);
    return { values, format, note: top > 0 ? `peak ${format(top)} in ${duration(values.length * 10e9)}` : "\u00a0" };
  }
  return h("div.tiles", {},
    tile("Calls/s", known(load.calls, rate), course("calls", rate)),
    tile("Errors", errorShare(load), { ...course("errors", (n) => `${rate(n)}/s`), tone: valuesOf(series, "errors").some(Boolean) ? "bad" : "" }),
    tile("Median latency", known(load.p50, seconds), course("p50", seconds)),
    tile("p99 latency", known(load.p99, seconds), course("p99", seconds)),
    tile("CPU", known(load.cpu, percent), course("cpu", percent)),
    tile("Memory", known(load.memory, bytes), course("memory", bytes)));
}

/** @param {Service} service */
export function serviceState({ instances = 0, healthy = 0, processes = [] }) {
  if (instances === 0) return state("idle", "ended");
  if (healthy === 0 && processes.length > 0 && processes.every((one) => one.state === "starting")) return state("idle", "starting");
  return state(healthy === 0 ? "bad" : healthy < instances ? "warn" : "ok", `${count(healthy)} of ${count(instances)} healthy`);
}

/** Those that lack instances come first. @param {Service[]} services @param {{pageRows?: number, empty?: string}} [options] */
export function serviceTable(services, options) {
  const lacking = (/** @type {Service} */ { instances = 0, healthy = 0 }) => Number(healthy === 0) + Number(healthy < instances);
  return table({
    label: "Services", rows: [...services].sort((a, b) => lacking(b) - lacking(a)), key: (service) => service.name, ...options,
    columns: [
      ["Service", (service) => link(address(["services", service.name]), service.name)],
      ["Instances", serviceState, "nowrap"],
      ...loadColumns((/** @type {Service} */ service) => service.load ?? {}),
      ["Trend of calls", (service) => sparkline(valuesOf(service.series ?? [], "calls"), `Calls per second of ${service.name}`), "chart"],
    ],
  });
}
