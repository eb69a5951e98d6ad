// Numbers, times and commands as text. JSON leaves out zeros and has 64-bit numbers as strings.

/** @typedef {number | string | bigint | undefined} Numeric */
/** @typedef {Date | Numeric} Moment a Date, RFC 3339, or nanoseconds since 1970 */

export const NONE = "–";

const WHOLE = new Intl.NumberFormat("en");
const SHORT = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const DAY = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short" });

/** @param {Numeric} n */
export function big(n) {
  return BigInt(n ?? 0);
}

/** "48,211", with all digits. @param {Numeric} n */
export function count(n) {
  return WHOLE.format(typeof n === "number" ? Math.round(n) : big(n));
}

/** "0.25", "12.3", "1,204". @param {number} n */
export function rate(n) {
  return n >= 100 ? count(n) : SHORT.format(Math.round(n * 100) / 100);
}

/** "1 record", "2 records". @param {Numeric} n @param {string} one @param {string} [many] */
export function plural(n, one, many = `${one}s`) {
  return `${count(n)} ${Number(n) === 1 ? one : many}`;
}

/** @param {number} fraction 1 is 100 % */
export function percent(fraction) {
  return `${fraction >= 0.1 ? count(100 * fraction) : rate(Math.round(1000 * fraction) / 10)} %`;
}

/** @param {number} n @param {[size: number, unit: string][]} units the largest first */
function scaled(n, units) {
  const [size, unit] = units.find(([size]) => Math.abs(n) >= size) ?? units[units.length - 1];
  return `${Math.abs(n / size) >= 10 ? count(n / size) : SHORT.format(Math.round(10 * n / size) / 10)} ${unit}`;
}

/** @param {Numeric} n */
export function bytes(n) {
  return scaled(Number(n ?? 0), [[2 ** 40, "TiB"], [2 ** 30, "GiB"], [2 ** 20, "MiB"], [1024, "KiB"], [1, "B"]]);
}

/** "4.1 ms", "14 min". @param {Numeric} ns */
export function duration(ns) {
  if (!Number(ns)) return "0 s";
  return scaled(Number(ns), [[86400e9, "d"], [3600e9, "h"], [60e9, "min"], [1e9, "s"], [1e6, "ms"], [1e3, "µs"]]);
}

/** @param {Moment} moment @returns {Date | undefined} */
export function toDate(moment) {
  if (moment instanceof Date) return moment;
  const date = new Date(/^\d+$/.test(String(moment)) || typeof moment === "number" ? Number(moment) / 1e6 : String(moment));
  return date.getTime() > 0 ? date : undefined;
}

/** How long ago, in whole seconds at least: "3 d". @param {Moment} moment */
export function age(moment) {
  const date = toDate(moment);
  return date ? duration(Math.max(0, Math.round((Date.now() - date.getTime()) / 1000)) * 1e9) : NONE;
}

/** Local time, with the day unless it is today. @param {Date} date @param {boolean} [milliseconds] */
export function clock(date, milliseconds = false) {
  const now = new Date();
  const year = date.getFullYear() === now.getFullYear() ? "" : ` ${date.getFullYear()}`;
  const day = date.toDateString() === now.toDateString() ? "" : `${DAY.format(date)}${year} `;
  return day + CLOCK.format(date) + (milliseconds ? `.${String(date.getMilliseconds()).padStart(3, "0")}` : "");
}

/** @param {string} text @param {number} length */
export function clip(text, length) {
  return text.length > length ? `${text.slice(0, length).replace(/[\ud800-\udbff]$/, "")}…` : text;
}

/** @param {string} [base64] */
export function fromBase64(base64 = "") {
  return Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
}

/** @param {string} [base64] @returns {string} */
export function toHex(base64) {
  return Array.from(fromBase64(base64), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** @param {string} hex @returns {string} base64 */
export function fromHex(hex) {
  return btoa(hex.replace(/../g, (pair) => String.fromCharCode(parseInt(pair, 16))));
}

/**
 * One word for a shell. Control characters are spelt out as in bash and zsh, since a terminal would obey them.
 * @param {string} word
 */
export function quote(word) {
  if (/^[\w@%+:,./-][\w@%+=:,./-]*$/.test(word)) return word;
  if (!/\p{Cc}/u.test(word)) return `'${word.replaceAll("'", "'\\''")}'`;
  const octal = (/** @type {string} */ character) =>
    Array.from(new TextEncoder().encode(character), (byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
  return `$'${word.replace(/[\\']/g, "\\$&").replaceAll("\n", "\\n").replace(/\p{Cc}/gu, octal)}'`;
}

/**
 * A command line: dctl("kv del", [key], {type: kind, yes: true}). Options that are false, empty or
 * undefined are left out, and an array repeats its option.
 * @param {string} command @param {Numeric[]} [operands] @param {Record<string, Numeric | boolean | string[]>} [options]
 */
export function dctl(command, operands = [], options = {}) {
  const flags = Object.entries(options).flatMap(([name, values]) => [values].flat().flatMap((value) => {
    if (value === undefined || value === false || value === "") return [];
    if (value === true) return [`--${name}`];
    return [`--${name}${String(value).startsWith("-") ? "=" : " "}${quote(String(value))}`];
  }));
  const words = operands.filter((word) => word !== undefined).map(String);
  const dashed = words.some((word) => /^-./s.test(word));
  return ["dctl", command, ...dashed ? [...flags, "--", ...words.map(quote)] : [...words.map(quote), ...flags]].join(" ");
}
