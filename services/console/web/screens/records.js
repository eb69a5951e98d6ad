// Key-value: the records of one kind, now or as they were.
import { HISTORY, KEY_VALUE } from "../platform.js";
import { call } from "../rpc.js";
import { action, address, button, count, dctl, h, heading, input, link, liveness, loaded, notice, Pages, plural, sameWithDctl, section, select,
  table, time, toDate } from "../ui.js";
import { changesCard } from "./changes.js";
import { create, followChanges, openRecord } from "./record.js";
import { kindName, kindOf, kindOptions, kindTitle, preview, recordAddress, ROUTE, ROUTE_VERSION, TEXT } from "./values.js";

/** @typedef {import("../ui.js").View} View */
/** @typedef {{typeUrl: string, records?: string}} Kind */
/** @typedef {{key: string, preview: string, meta: import("./record.js").Meta}} Row */

const RECORDS_PER_PAGE = 50;
const KINDS_SEARCHED = 8;
/** @type {[seconds: string, text: string][]} */
const AGO = [["60", "a minute ago"], ["600", "10 minutes ago"], ["3600", "an hour ago"]];

/** @param {string} kind @param {object} request @returns {Promise<{rows: Row[], revision: string, next?: string}>} */
async function list(kind, request) {
  const { values = {}, metas = {}, revision = "0", nextPageToken } = await call("blueprint", `${KEY_VALUE}/List`, { value: { "@type": kind }, ...request });
  return { rows: Object.keys(values).sort().map((key) => ({ key, preview: preview(values[key]), meta: metas[key] })), revision, next: nextPageToken };
}

/** @param {Date} date @returns {Promise<string>} */
async function revisionAt(date) {
  return (await call("blueprint", `${HISTORY}/Changes`, { untilNs: `${date.getTime()}999999`, limit: 1 })).revision ?? "0";
}

/** @param {Date | undefined} at @param {(query: import("../view.js").Query) => unknown} set */
function asOf(at, set) {
  if (!at) return select("As of", "", [["", "now"], ...AGO], (seconds) => set({ at: new Date(Date.now() - 1000 * Number(seconds)).toISOString() }));
  const local = new Date(at.getTime() - 60000 * at.getTimezoneOffset()).toISOString().slice(0, 19);
  return [input("As of", local, (text) => toDate(text) && set({ at: toDate(text)?.toISOString() }), { type: "datetime-local", step: 1 }),
    button("Back to now", () => set({ at: "" }))];
}

/** @param {View} view @param {string} kind */
function openList(view, kind) {
  const pages = new Pages(view);
  /** @type {import("../view.js").Poll<{kinds?: Kind[]}>} */
  const kinds = view.poll(() => call("blueprint", `${HISTORY}/Kinds`, { stale: true }), 10000);
  const records = view.poll(async () => {
    const at = toDate(view.query.at);
    const atRevision = at && await revisionAt(at);
    if (atRevision === "0") return { rows: [], revision: "0", at, next: undefined }; // to List, 0 would mean now
    return { at, ...await list(kind, { keyPrefix: view.query.prefix, limit: RECORDS_PER_PAGE, atRevision, pageToken: pages.token }) };
  }, 10000);
  const changes = changesCard(view, "Recent changes", () => ({ kind, keyPrefix: view.query.prefix }));
  // Further pages show the revision of the first.
  const isLive = () => !view.query.at && pages.token === "";
  const follow = () => followChanges(view, records, kind, view.query.prefix);
  function set(/** @type {import("../view.js").Query} */ query) {
    pages.tokens = changes.pages.tokens = [""];
    if ("at" in query) records.forget();
    view.set(query);
    if (isLive()) follow();
    else view.watching?.stop();
  }
  function kindChoice() {
    const counts = new Map([[TEXT, "0"], [kind, "0"], ...(kinds.value?.kinds ?? []).map((one) => /** @type {const} */ ([one.typeUrl, one.records ?? "0"]))]);
    return select("Kind", kind, [...counts].map(([url, n]) => [url, `${kindTitle(url)}${kinds.value ? ` (${count(n)})` : ""}`]),
      (url) => location.hash = address(["records", kindName(url)], { at: view.query.at }));
  }
  if (isLive()) follow();
  return () => [
    heading("Key-value", { actions: action("New record", () => create(kind, view.query.prefix ?? ""), { class: "primary" }) }),
    h("div.bar", {}, kindChoice(), input("Prefix", view.query.prefix ?? "", (prefix) => set({ prefix }), { type: "search", class: "wide" }),
      asOf(toDate(view.query.at), set)),
    loaded(records, ({ rows, revision, next, at }) => [
      at && notice("busy", "These are the records as they were at ", h("strong", {}, time(at)), "."),
      section("Records", { note: `${plural(rows.length, "record")}${next || pages.token ? " on this page," : ""} at revision ${count(revision)}`,
        actions: isLive() && h("span.note", {}, liveness(view.watching)) },
      table({
        label: "Records", rows, key: (row) => row.key, empty: view.query.prefix ? "No key begins so." : "There is no record of this kind.",
        columns: [
          ["Key", (row) => link(recordAddress(kind, row.key, { version: at && row.meta.revision }), row.key), "fit"],
          ["Value", (row) => row.preview, "mono soft wide"],
          ["Version", (row) => count(row.meta.version), "number"],
          ["By", (row) => row.meta.actor, "fit"],
          ["Changed", (row) => time(row.meta.time), "soft number"],
        ],
      }), pages.bar(next))]),
    !view.query.at && changes.describe(),
    sameWithDctl(dctl("kv list", [view.query.prefix], { ...kindOptions(kind), at: records.value?.at && records.value.revision }))];
}

/** Keys that begin with the text, of the kinds with the most records. @param {string} keyPrefix */
async function search(keyPrefix) {
  /** @type {{kinds?: Kind[]}} */
  const { kinds = [] } = await call("blueprint", `${HISTORY}/Kinds`, { stale: true });
  const largest = kinds.filter((kind) => kind.records && ![ROUTE, ROUTE_VERSION].includes(kind.typeUrl)) // Routes finds these
    .sort((a, b) => Number(b.records) - Number(a.records)).slice(0, KINDS_SEARCHED);
  const found = await Promise.allSettled(largest.map(async ({ typeUrl }) => (await list(typeUrl, { keyPrefix, limit: 5, stale: true })).rows
    .map(({ key }) => ({ title: key, note: `record, ${kindTitle(typeUrl).replace(/.*\./, "")}`, address: recordAddress(typeUrl, key) }))));
  return found.flatMap((result) => result.status === "fulfilled" ? result.value : []);
}

/** @type {import("../ui.js").Screen} */
export const records = {
  name: "records",
  title: "Key-value",
  key: "v",
  open: (view) => view.path.length > 1 ? openRecord(view, kindOf(view.path[0]), view.path[1]) : openList(view, kindOf(view.path[0])),
  search,
};
