// Small charts. Each says in words what it shows.
import { h } from "./dom.js";
import { percent, rate } from "./format.js";

const POINTS_MIN = 6; // fewer values take only the right part of the width
const POINTS_MAX = 90; // beyond it, a point is the highest of several values

/**
 * A line from zero to the largest value, the newest at the right.
 * @param {number[]} values @param {string} label @param {{format?: (n: number) => string, tone?: string}} [options]
 */
export function sparkline(values, label, { format = rate, tone = "" } = {}) {
  const top = values.reduce((a, b) => Math.max(a, b), 0);
  const group = Math.ceil(values.length / POINTS_MAX);
  if (group > 1) values = values.flatMap((_, i, all) => i % group === 0 ? [Math.max(...all.slice(i, i + group))] : []);
  const step = 100 / (Math.max(values.length, POINTS_MIN) - 1);
  const left = 100 - step * Math.max(0, values.length - 1);
  const line = values.map((value, i) => `${(left + i * step).toFixed(2)},${(29 - 27 * value / (top || 1)).toFixed(2)}`).join(" ");
  return h("svg.spark", { class: tone, viewBox: "0 0 100 30", preserveAspectRatio: "none", role: "img",
    "aria-label": `${label}: at most ${format(top)}` },
  h("path.base", { d: "M0,29 100,29" }),
  values.length > 0 && [h("path.area", { d: `M${left},29 ${line} 100,29Z` }), h("path.line", { d: `M${line}` })]);
}

/**
 * A figure with its course. Several go into `h("div.tiles", …)`.
 * @param {string} label @param {import("./dom.js").Child} value
 * @param {{values?: number[], format?: (n: number) => string, tone?: string, note?: import("./dom.js").Child}} [options]
 */
export function tile(label, value, { values, note, ...options } = {}) {
  return h("div.tile", {}, h("div.label", {}, label), h("div.figure", {}, value), note && h("div.note", {}, note),
    values && sparkline(values, label, options));
}

/** How full something is. @param {number} fraction @param {"" | "warn" | "bad"} [tone] */
export function meter(fraction, tone = "") {
  return h("span.meter", { class: tone },
    h("span.track", {}, h("span.fill", { style: { width: `${Math.min(100, 100 * fraction)}%` } })), percent(fraction));
}
