// CloudEvents, filters and places in a stream as text. It knows no DOM.
import { fromBase64, plural } from "../format.js";
import { traceIdOf } from "./trace_tree.js";

/**
 * @typedef {{id?: string, source?: string, type?: string, specVersion?: string,
 *   attributes?: Record<string, Record<string, unknown>>,
 *   textData?: string, binaryData?: string, protoData?: object}} CloudEvent
 */
/** @typedef {{sequence: string, timeNs?: string, event?: CloudEvent}} Delivery */

/** @param {CloudEvent | undefined} event @param {string} name @returns {string} "" if it is absent */
export function attributeOf(event, name) {
  return String(Object.values(event?.attributes?.[name] ?? {})[0] ?? "");
}

/** @param {CloudEvent | undefined} event @returns {string | undefined} */
export const traceOf = (event) => traceIdOf(attributeOf(event, "traceparent"));

/**
 * Bytes that are UTF-8 without control characters count as text.
 * @param {CloudEvent | undefined} event @param {number} [most] bytes to decode, about @returns {string}
 */
export function dataOf({ textData = "", binaryData, protoData } = {}, most = Infinity) {
  if (protoData) return JSON.stringify(protoData);
  if (!binaryData) return textData;
  const part = binaryData.slice(0, Math.ceil(most / 3) * 4);
  const bytes = fromBase64(part);
  const size = Math.floor(binaryData.length * 3 / 4) - (binaryData.slice(-2).split("=").length - 1);
  if (!bytes.some((byte) => byte < 32 && ![9, 10, 13].includes(byte))) {
    try {
      return new TextDecoder("utf-8", { fatal: true }).decode(bytes, { stream: part.length < binaryData.length });
    } catch {
      // Shown as bytes below.
    }
  }
  return `${plural(size, "byte")}: ${Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ")}`;
}

/**
 * @typedef {{sql?: string, not?: Filter, all?: {filters: Filter[]}, any?: {filters: Filter[]}} &
 *   Partial<Record<"exact" | "prefix" | "suffix", {values?: Record<string, string>}>>} Filter
 */

/** @param {string} text @returns {string} as a string of CloudEvents SQL */
const quoted = (text) => `'${text.replaceAll("'", "''")}'`;

/** @param {string} text @returns {string} */
const literally = (text) => text.replace(/[%_]/g, "\\$&");

/** @param {Filter[]} filters that must all match @param {string} [joint] @returns {string} in CloudEvents SQL */
export function filterText(filters, joint = " AND ") {
  const parts = filters.flatMap(({ sql, not, all, any, exact, prefix, suffix }) => {
    if (sql) return filters.length > 1 ? `(${sql})` : sql;
    if (not) return `NOT (${filterText([not])})`;
    if (all) return `(${filterText(all.filters)})`;
    if (any) return `(${filterText(any.filters, " OR ")})`;
    return Object.entries((exact ?? prefix ?? suffix)?.values ?? {}).map(([name, value]) =>
      exact ? `${name} = ${quoted(value)}` : `${name} LIKE ${quoted(prefix ? `${literally(value)}%` : `%${literally(value)}`)}`)
      .join(" AND ");
  });
  return parts.join(joint);
}

/** @type {Record<string, number>} */
const UNIT_MS = { s: 1e3, m: 60e3, h: 3600e3, d: 86400e3 };

export const PLACES = "new, earliest, a sequence, how long ago (10m), or a time (2026-03-01 14:30)";

/**
 * A time without a zone is local.
 * @param {string} typed one of PLACES @returns {{start: object, word: string} | undefined} `word` is for dctl
 */
export function placeOf(typed) {
  const word = typed.trim();
  if (word === "new" || word === "earliest") return { start: { [word]: true }, word };
  if (/^[1-9]\d{0,18}$/.test(word)) return { start: { sequence: word }, word };
  const ago = /^(\d{1,9})([smhd])$/.exec(word);
  const date = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:\d\d.*))?$/.exec(word);
  const ms = ago ? Date.now() - Number(ago[1]) * UNIT_MS[ago[2]] : date ? Date.parse(`${date[1]}T${date[2] ?? "00:00"}`) : NaN;
  return ms > 0 ? { start: { timeNs: `${ms}000000` }, word: ago ? word : new Date(ms).toISOString() } : undefined;
}
