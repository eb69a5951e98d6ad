// Who changed what: records, processes, and the other calls of operators.
import { HISTORY, KEY_VALUE } from "../platform.js";
import { call } from "../rpc.js";
import { address, big, count, h, link, loaded, Pages, redraw, section, state, table, time } from "../ui.js";
import { recordAddress, ROUTE, RULES, summary } from "./values.js";

/** @typedef {import("../platform.js").Change} Change */
/** @typedef {import("../platform.js").Action} Action */
/** @typedef {import("../ui.js").Child} Child */
/** @typedef {{key: string, timeNs?: string, actor?: string, what: () => Child, details: () => Child}} Line */

const BACKUP = "type.googleapis.com/draft.machines.v1.Backup";
const NAMED_PER_REVISION = 3;
const SUMMARIES_KEPT = 500;
const OWN_REASONS = ["initialized", "reported", "finalized"];

/** @type {Record<string, [import("../ui.js").Tone, string]>} */
const PROCESS_CHANGES = { joined: ["idle", "joined"], starting: ["busy", "is starting"], healthy: ["ok", "became healthy"],
  unhealthy: ["bad", "became unhealthy"], left: ["idle", "left"], expired: ["bad", "expired"], forgotten: ["idle", "was forgotten"] };

/** @type {Record<string, string>} other methods are shown by their names */
const ACTIONS = { SetLogLevel: "set the log level", RunNow: "started a schedule", Transfer: "changed the leader", Invite: "made an invitation" };

/** @type {Map<string, string>} by revision, kind and key */
const summaries = new Map();
let reading = Promise.resolve();

/** @param {{madeS?: string, failedS?: string}} backup */
function backupResult({ madeS, failedS }) {
  if (failedS) return "failed to make a backup";
  return madeS ? "made a backup" : "will make backups";
}

/** Reads the values around a change, once and only when it is shown. @param {Change} change */
function summaryOf({ revision, kind, key }) {
  const name = `${revision} ${kind} ${key}`;
  if (!summaries.has(name)) {
    if (summaries.size >= SUMMARIES_KEPT) summaries.clear();
    summaries.set(name, "");
    const get = async (/** @type {bigint} */ at) =>
      (await call("blueprint", `${KEY_VALUE}/Get`, { key, value: { "@type": kind }, atRevision: String(at) })).value;
    const describe = async () => kind === BACKUP ? backupResult(await get(big(revision)))
      : summary(await get(big(revision) - 1n), await get(big(revision)));
    reading = reading.then(async () => void summaries.set(name, await describe()))
      .then(redraw, () => {}); // the older value may be gone; the line is complete without it
  }
  return summaries.get(name);
}

/** @param {string} name @param {string} [pid] */
export function instanceLink(name, pid) {
  return link(address(["services", name, ...pid ? [pid] : []]), name, pid && [" ", h("span.mono", {}, pid.slice(0, 8))]);
}

/** @param {Change} change */
function sentence({ what, kind = "", key = "", pid, name = "", revision, version }) {
  if (pid) return state(PROCESS_CHANGES[what]?.[0] ?? "idle", h("span.plain", {}, instanceLink(name, pid), " ", PROCESS_CHANGES[what]?.[1] ?? what));
  const verb = what === "deleted" ? "deleted" : version === "1" ? "created" : "changed";
  const href = kind === ROUTE && what !== "deleted" ? address(["routes", key]) : recordAddress(kind, key, { version: revision });
  if (kind === BACKUP && what === "set") return state("busy", h("span", {}, link(href, key), " ", summaryOf({ what, revision, kind, key }) || "noted a backup"));
  return state("busy", h("span", {}, verb, kind === ROUTE ? " route " : kind === RULES ? " the access " : " ", link(href, key)));
}

/** The registry records a process by its connection, and its own nodes by their keys. @param {Change} change */
function actorOf({ pid, what, reason = "", actor = "" }) {
  if (pid && OWN_REASONS.includes(reason)) return "itself";
  return ["expired", "forgotten"].includes(what) && /^[0-9a-f]{32}$/.test(actor) ? "blueprint" : actor;
}

/** All changes of one revision are one line. @param {Change[]} changes @returns {Line[]} */
export function changeLines(changes) {
  /** @type {Change[][]} */
  const groups = [];
  changes.forEach((change, i) => i > 0 && changes[i - 1].revision === change.revision ? groups.at(-1)?.push(change) : groups.push([change]));
  return groups.map(([first, ...others]) => ({
    key: `revision ${first.revision}`, timeNs: first.timeNs, actor: actorOf(first),
    what: () => [[first, ...others].slice(0, NAMED_PER_REVISION).map((change) => h("div", {}, sentence(change))),
      others.length >= NAMED_PER_REVISION && h("div.note", {}, `and ${count(others.length + 1 - NAMED_PER_REVISION)} more`)],
    details: () => (!OWN_REASONS.includes(first.reason ?? "") && first.reason) || (others.length === 0 && first.what === "set" && first.version !== "1" && first.kind !== BACKUP && h("span.mono", {}, summaryOf(first))),
  }));
}

/** @param {Action[]} actions @returns {Line[]} */
export function actionLines(actions) {
  return actions.map(({ service, pid, timeNs, actor, method, subject, code }) => {
    const name = method.replace(/.*\//, "");
    const what = ACTIONS[name] ?? `called ${method.replace(/.*\./, "").replace("Service/", ".")}`;
    return { key: `${timeNs} ${pid} ${method}`, timeNs, actor, details: () => subject,
      what: () => state(code ? "warn" : "busy", h("span.plain", {}, what, service && [" at ", instanceLink(service, pid)], !!code && ", which failed")) };
  });
}

/** @param {Line[]} lines @param {{label?: string, pageRows?: number, empty?: string}} [options] */
export function changeTable(lines, options) {
  return table({
    label: "Changes", rows: [...lines].sort((a, b) => Number(big(b.timeNs) - big(a.timeNs))), key: (line) => line.key,
    empty: "Nothing has changed.", ...options,
    columns: [["Change", (line) => line.what(), "fit"], ["Details", (line) => line.details(), "wide soft"],
      ["By", (line) => line.actor, "fit"], ["Time", (line) => time(line.timeNs), "soft number"]],
  });
}

/**
 * A card with the changes that Blueprint keeps, in pages.
 * @param {import("../ui.js").View} view @param {string} title @param {() => object} filter of a ChangesRequest
 */
export function changesCard(view, title, filter, limit = 10) {
  const pages = new Pages(view);
  /** @type {import("../view.js").Poll<{changes?: Change[], nextPageToken?: string}>} */
  const poll = view.poll(() => call("blueprint", `${HISTORY}/Changes`, { ...filter(), limit, stale: true, pageToken: pages.token }));
  return {
    pages,
    describe: () => section(title, {}, loaded(poll, ({ changes = [], nextPageToken }) =>
      [changeTable(changeLines(changes), nextPageToken ? { empty: "None on this page." } : {}), pages.bar(nextPageToken)])),
  };
}
