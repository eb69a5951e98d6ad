// The kinds and values of records, as text for people and for dctl.
import { address, clip, dctl, quote } from "../ui.js";

/** @typedef {Record<string, any>} Value a google.protobuf.Any */

const PREFIX = "type.googleapis.com/";
export const TEXT = `${PREFIX}core.registry.key_value.v1.Value`;
export const BYTES = `${PREFIX}google.protobuf.BytesValue`;
export const ROUTE = `${PREFIX}core.control_plane.networking.v1.Route`;
export const ROUTE_VERSION = `${PREFIX}draft.routing.v1.RouteVersion`;
export const RULES = `${PREFIX}draft.access.v1.Rules`;

/** A kind within an address: the type's name, or "/" and the whole of an unusual URL. @param {string} kind */
export function kindName(kind) {
  return kind.startsWith(PREFIX) && /^[^/]+$/.test(kind.slice(PREFIX.length)) ? kind.slice(PREFIX.length) : `/${kind}`;
}

/** @param {string} [name] from `kindName` */
export function kindOf(name) {
  return !name ? TEXT : name.startsWith("/") ? name.slice(1) : PREFIX + name;
}

/** @param {string} kind */
export function kindTitle(kind) {
  return kind === TEXT ? "Text" : kind === BYTES ? "Bytes" : kindName(kind).replace(/^\//, "");
}

/** @param {string} kind @param {string} key @param {import("../view.js").Query} [query] */
export function recordAddress(kind, key, query) {
  return address(["records", kindName(kind), key], query);
}

/** The options of `dctl kv` for a kind. @param {string} kind */
export function kindOptions(kind) {
  return { bytes: kind === BYTES, type: kind !== TEXT && kind !== BYTES && kindTitle(kind) };
}

/** @param {Value} value */
function fieldsOf(value) {
  return Object.fromEntries(Object.entries(value).filter(([name]) => name !== "@type"));
}

/** Text as it is, bytes in base64, a message as JSON. @param {Value} [value] @returns {string} */
export function textOf(value) {
  if (!value) return "";
  return value["@type"] === TEXT ? value.data ?? "" : value["@type"] === BYTES ? value.value ?? "" : JSON.stringify(fieldsOf(value), null, 2);
}

/** The reverse of `textOf`. @param {string} kind @param {string} text @returns {Value} */
export function valueOf(kind, text) {
  if (kind === TEXT) return { "@type": kind, data: text };
  if (kind === BYTES) return { "@type": kind, value: text.trim() };
  // A number keeps its digits as a string, which protobuf's JSON accepts too.
  const fields = JSON.parse(text, (_key, /** @type {unknown} */ parsed, /** @type {{source?: string} | undefined} */ context = undefined) =>
    Number.isInteger(parsed) && !Number.isSafeInteger(parsed) ? context?.source ?? parsed : parsed);
  if (fields?.constructor !== Object) throw new Error("The value must be a JSON object.");
  return { ...fields, "@type": kind };
}

/** The start of a value, in one line. @param {Value} value */
export function preview(value) {
  return clip(textOf(value).slice(0, 1000).replace(/\s+/g, " "), 90);
}

/** @param {string} kind @param {string} key @param {string} text @param {string} expect a revision */
export function setCommand(kind, key, text, expect) {
  const options = { ...kindOptions(kind), expect };
  // As an argument, dctl would take these for the name of a file or for standard input.
  if (kind !== BYTES && !text.startsWith("@") && text !== "-") return dctl("kv set", [key, text], options);
  return `printf %s ${quote(text)} | ${kind === BYTES ? "base64 -d | " : ""}${dctl("kv set", [key, "-"], options)}`;
}

/** Text that is JSON counts by its fields. @param {Value} value @returns {unknown} */
function treeOf(value) {
  const text = textOf(value);
  try {
    return /^\s*[{[]/.test(text) ? JSON.parse(text) : text;
  } catch {
    return text;
  }
}

/** @param {unknown[]} a @param {unknown[]} b */
function listChange(a, b) {
  const [before, after] = [a, b].map((list) => new Set(list.map((item) => JSON.stringify(item))));
  const [added, removed] = [[after, before], [before, after]].map(([these, others]) => [...these].filter((item) => !others.has(item)).length);
  return [added && `${added} added`, removed && `${removed} removed`].filter(Boolean).join(" and ") || `${a.length} → ${b.length} items`;
}

/** @param {any} a @param {any} b @param {string} path @returns {string[]} */
function changesOf(a, b, path) {
  const name = path && `${clip(path, 60)}: `;
  const both = (/** @type {(tree: any) => boolean} */ is) => (a !== undefined || b !== undefined) && [a, b].every((tree) => tree === undefined || is(tree));
  if (both(Array.isArray) && (a?.length ?? 0) !== (b?.length ?? 0)) return [name + listChange(a ?? [], b ?? [])];
  if (both((tree) => tree !== null && typeof tree === "object")) {
    return Object.keys({ ...a, ...b }).flatMap((field) => changesOf(a?.[field], b?.[field], path ? `${path}.${field}` : field));
  }
  const word = (/** @type {unknown} */ leaf) => leaf === undefined || leaf === "" ? "none" : clip(typeof leaf === "string" ? leaf : JSON.stringify(leaf), 30);
  return a === b ? [] : [`${name}${word(a)} → ${word(b)}`];
}

/** What a change did, in a few words: "max: 500 → 50". @param {Value} before @param {Value} after */
export function summary(before, after) {
  const changes = changesOf(treeOf(before), treeOf(after), "");
  return changes.slice(0, 2).join(", ") + (changes.length > 2 ? `, and ${changes.length - 2} more` : "");
}
