// The difference between two texts, by lines.
import { h } from "./dom.js";
import { clip, plural } from "./format.js";

/** @typedef {[sign: " " | "-" | "+", text: string]} Line */

const CELLS_MAX = 250000; // beyond it, all that lies between the common start and end counts as changed
const CONTEXT = 3;
const LINES_SHOWN = 400;
const LINE_LENGTH = 2000;

/** By the longest common subsequence. @param {string[]} a @param {string[]} b @returns {Line[]} */
function align(a, b) {
  const width = b.length + 1;
  const common = new Uint16Array(a.length * b.length > CELLS_MAX ? 0 : (a.length + 1) * width);
  for (let i = a.length - 1; i >= 0 && common.length > 0; i--) {
    for (let j = b.length - 1; j >= 0; j--) {
      const at = i * width + j;
      common[at] = a[i] === b[j] ? common[at + width + 1] + 1 : Math.max(common[at + width], common[at + 1]);
    }
  }
  /** @type {Line[]} */
  const lines = [];
  for (let i = 0, j = 0; i < a.length || j < b.length;) {
    const at = i * width + j;
    if (a[i] === b[j]) lines.push([" ", b[j++]]), i++;
    else if (i === a.length || (j < b.length && common[at + 1] > common[at + width])) lines.push(["+", b[j++]]);
    else lines.push(["-", a[i++]]);
  }
  return lines;
}

/** @param {string} before @param {string} after @returns {Line[]} */
export function compare(before, after) {
  const [a, b] = [before, after].map((text) => text === "" ? [] : text.split("\n"));
  const shorter = Math.min(a.length, b.length);
  let start = 0;
  let end = 0;
  while (start < shorter && a[start] === b[start]) start++;
  while (start + end < shorter && a[a.length - 1 - end] === b[b.length - 1 - end]) end++;
  const same = (/** @type {string} */ text) => /** @type {Line} */ ([" ", text]);
  return [...a.slice(0, start).map(same), ...align(a.slice(start, a.length - end), b.slice(start, b.length - end)),
    ...a.slice(a.length - end).map(same)];
}

/** A changed line, with the part marked in which it differs from its counterpart. @param {string} text @param {string} [other] */
function marked(text, other) {
  if (other === undefined) return clip(text, LINE_LENGTH);
  const shorter = Math.min(text.length, other.length);
  const inWord = (/** @type {number} */ i) => /[\w\u0080-\uffff]/.test(text[i] ?? "");
  let start = 0;
  let end = 0;
  while (start < shorter && text[start] === other[start]) start++;
  while (start + end < shorter && text[text.length - 1 - end] === other[other.length - 1 - end]) end++;
  for (let n = 0; n < 20 && inWord(start - 1); n++) start--;
  for (let n = 0; n < 20 && inWord(text.length - end); n++) end--;
  return [start > 200 ? `…${text.slice(start - 200, start)}` : text.slice(0, start),
    h("mark", {}, clip(text.slice(start, text.length - end), LINE_LENGTH)), clip(text.slice(text.length - end), 200)];
}

/** @param {Line[]} lines @param {number} i @returns {string | undefined} the line that replaces this one alone, or that it replaces */
function counterpart(lines, i) {
  const first = lines[i][0] === "-" ? i : i - 1;
  const signs = [-1, 0, 1, 2].map((n) => lines[first + n]?.[0] ?? " ").join("");
  return /^[^-]-\+[^+]$/.test(signs) ? lines[first === i ? i + 1 : first][1] : undefined;
}

/** @param {Line[]} lines */
function describe(lines) {
  if (lines.every(([sign]) => sign === " ")) return h("p.empty", {}, "No difference.");
  const rows = [];
  let skipped = 0;
  for (const [i, [sign, text]] of lines.entries()) {
    if (rows.length >= LINES_SHOWN || lines.slice(Math.max(0, i - CONTEXT), i + CONTEXT + 1).every((line) => line[0] === " ")) {
      skipped++;
      continue;
    }
    if (skipped > 0) rows.push(h("div.skipped", {}, plural(skipped, "equal line")));
    skipped = 0;
    rows.push(sign === " " ? h("div", {}, h("span.gutter", {}, " "), clip(text, LINE_LENGTH))
      : h(sign === "-" ? "del" : "ins", {}, h("span.gutter", {}, sign), marked(text, counterpart(lines, i))));
  }
  return h("div.diff", {}, rows, skipped > 0 && h("div.skipped", {}, plural(skipped, "more line")));
}

/** @type {{before: string, after: string, description: import("./dom.js").Child}[]} the page is drawn far more often than texts change */
let recent = [];

/** @param {string} before @param {string} after */
export function difference(before, after) {
  const found = recent.find((entry) => entry.before === before && entry.after === after);
  if (!found) recent = [{ before, after, description: describe(compare(before, after)) }, ...recent.slice(0, 3)];
  return (found ?? recent[0]).description;
}
