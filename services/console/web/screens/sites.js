// Sites: all of them with their classes, and one with its last report.
import { call } from "../rpc.js";
import { action, address, age, bytes, clip, command, count, dctl, duration, facts, h, heading, input, link, loaded, NONE, Pages,
  sameWithDctl, section, select, state, table, tile, time } from "../ui.js";
import { findingsAt } from "./findings.js";

/** @typedef {import("../ui.js").Child} Child */
/** @typedef {import("../ui.js").View} View */
/** @typedef {Record<string, any>} Message of draft.site.v1 */

/** @type {Record<string, import("../ui.js").Tone>} */
const TONES = { healthy: "ok", current: "ok", starting: "busy", pending: "busy", away: "idle", unseen: "idle", unknown: "warn",
  silent: "warn", unhealthy: "bad", failing: "bad", expired: "bad", applied: "ok", failed: "bad", refused: "bad" };
const FINDINGS = ["any", "unseen", "silent", "unhealthy", "behind", "lost", "twice", "changed"];

/** @param {string} method @param {Message} [request] @returns {Promise<Message>} */
const ask = (method, request) => call("catalyst", `draft.site.v1.SiteService/${method}`, request);

/** A site chooses some of these words. @param {string} [word] */
const stateOf = (word = "") => state(Object.hasOwn(TONES, word) ? TONES[word] : "idle", clip(word, 20));

/** When its last byte arrived, as dctl says it. @param {Message} site */
function seenOf({ connected, health, seenTimeNs }) {
  if (!seenTimeNs) return "never";
  const lately = Date.now() - Number(seenTimeNs) / 1e6 < 60000;
  return connected && health !== "silent" && lately ? "now" : `${age(seenTimeNs)} ago`;
}

/** @param {Message} site */
function deploymentOf({ report }) {
  const last = report?.deployment;
  return last ? clip(`${last.service ?? last.environment ?? ""} ${last.number ?? 0} ${last.state ?? ""}`, 120) : NONE;
}

/** @param {Message[]} classes */
function classesCard(classes) {
  const list = (/** @type {string[]} */ names = []) => names.join(", ") || NONE;
  return section("Classes", {}, table({
    label: "Classes", rows: classes, key: (one) => one.name,
    empty: ["A class says which streams its sites copy.", command(dctl("sites class set", ["NAME"], { up: "STREAM" }))],
    columns: [
      ["Class", (one) => link(address(["sites"], { class: one.name }), one.name)],
      ["Sites", (one) => count(one.sites), "number"],
      ["Up", (one) => list(one.up)],
      ["Down", (one) => list(one.down)],
      ["Silent after", (one) => duration(Number(one.silenceMs) * 1e6), "number"],
    ],
  }));
}

/** @param {Message} summary */
function rolloutsCard({ rollouts = [], sites: all }) {
  return rollouts.length > 0 && section("Updates", {}, table({
    label: "Updates", rows: /** @type {Message[]} */ (rollouts), key: (one) => `${one.environment} ${one.number} ${one.state}`,
    columns: [
      ["Environment", (one) => one.environment],
      ["Update", (one) => String(one.number ?? 0), "number"],
      ["State", (one) => stateOf(one.state), "nowrap"],
      ["Sites", (one) => `${count(one.sites)} of ${count(all)}`, "number"],
    ],
  }));
}

/** @param {View} view */
function openList(view) {
  const pages = new Pages(view);
  const poll = view.poll(async () => {
    const { prefix, class: of, finding } = view.query;
    const [page, summary, { classes = [] }] = await Promise.all([
      ask("List", { namePrefix: prefix, class: of, finding, pageToken: pages.token }), ask("Summary"), ask("ListClasses")]);
    return { page, summary, classes };
  });
  const narrow = (/** @type {string} */ name) => (/** @type {string} */ value) => {
    view.set({ [name]: value });
    pages.go();
  };
  return () => [
    heading("Sites", { note: "Boards that work alone, and dial this platform when they can." }),
    findingsAt("#/sites"),
    loaded(poll, ({ page, summary, classes }) => [
      h("div.tiles", {}, tile("Sites", count(summary.sites)), tile("Connected", count(summary.connected))),
      section("All sites", { actions: [
        input("Name begins with", view.query.prefix ?? "", narrow("prefix"), { type: "search" }),
        select("Class", view.query.class ?? "", [["", "all"], ...classes.map((/** @type {Message} */ one) => one.name)], narrow("class")),
        select("Finding", view.query.finding ?? "", [["", "with or without"], ...FINDINGS], narrow("finding"))] },
      table({
        label: "Sites", rows: /** @type {Message[]} */ (page.sites ?? []), key: (site) => site.name,
        empty: summary.sites ? "No site fits." : ["No site yet.", command(dctl("sites add", ["NAME"], { class: "CLASS" }))],
        columns: [
          ["Site", (site) => link(address(["sites", site.name]), site.name)],
          ["Class", (site) => site.class],
          ["Health", (site) => stateOf(site.health), "nowrap"],
          ["Seen", seenOf, "nowrap"],
          ["Up", (site) => count(site.up), "number"],
          ["Down", (site) => count(site.down), "number"],
          ["Lost", (site) => count(site.lost), "number"],
          ["Records", (site) => stateOf(site.records), "nowrap"],
          ["Deployment", deploymentOf, "soft"],
        ],
      }), pages.bar(page.nextPageToken)),
      rolloutsCard(summary),
      classesCard(classes),
    ]),
    sameWithDctl(dctl("sites list", [view.query.prefix], { class: view.query.class, finding: view.query.finding })),
  ];
}

/** @param {Message} site @returns {Child} */
function factsOf(site) {
  const { version, uptimeMs, clockOffsetMs, diskFreeBytes, devices: n, deployment } = site.report ?? {};
  return facts([
    ["Class", link(address(["sites"], { class: site.class }), site.class)],
    ["Address", site.address],
    ["Link ended", !site.connected && site.lastError],
    ["Records", stateOf(site.records)],
    ["Key since", time(site.addedTimeNs)],
    ["Last report", site.reportTimeNs && time(site.reportTimeNs)],
    ["Version", version && clip(version, 80)],
    ["Uptime then", uptimeMs && duration(Number(uptimeMs) * 1e6)],
    ["Clock offset", Math.abs(Number(clockOffsetMs ?? 0)) >= 1000 && duration(Number(clockOffsetMs) * 1e6)],
    ["Free disk", diskFreeBytes && bytes(diskFreeBytes)],
    ["Deployment", deployment && deploymentOf(site)],
    ["Devices", n && `${count(n.healthy)} healthy, ${count(n.trouble)} in trouble, ${count(n.silent)} silent, ${count(n.unseen)} unseen`],
  ]);
}

/** @param {Message} site @returns {Child} */
function tablesOf({ findings = [], flows = [], report }) {
  /** @type {Message[]} */
  const processes = (report?.processes ?? []).map((/** @type {Message} */ one, /** @type {number} */ index) => ({ ...one, index }));
  return [
    findings.length > 0 && section("Findings", {}, table({
      label: "Findings of this site", rows: /** @type {Message[]} */ (findings), key: (one) => one.kind,
      columns: [["Finding", (one) => state("warn", one.kind), "nowrap"], ["Reason", (one) => one.reason, "wide"],
        ["Since", (one) => time(one.sinceTimeNs)]],
    })),
    section("Streams", {}, table({
      label: "Streams", rows: /** @type {Message[]} */ (flows), key: (flow) => flow.stream,
      columns: [
        ["Stream", (flow) => link(address(["streams", flow.stream]), flow.stream)],
        ["Direction", (flow) => flow.direction],
        ["Backlog", (flow) => count(flow.backlog), "number"],
        ["Stored", (flow) => flow.direction === "up" ? count(flow.stored) : NONE, "number"],
        ["Lost", (flow) => count(flow.lost), "number"],
        ["Waits", (flow) => flow.refusal ?? NONE],
      ],
    })),
    section("Processes", { note: report?.processesLeftOut && `and ${count(report.processesLeftOut)} more` }, table({
      label: "Processes", rows: processes, key: (one) => one.index, empty: "The site has reported none.",
      columns: [
        ["Name", (one) => clip(one.name ?? "", 80)],
        ["State", (one) => stateOf(one.state), "nowrap"],
        ["Version", (one) => clip(one.version ?? NONE, 80), "mono"],
        ["Release", (one) => clip(one.release ?? NONE, 80), "mono"],
      ],
    })),
  ];
}

/** @param {View} view @param {string} name */
function openSite(view, name) {
  const poll = view.poll(async () => /** @type {Message} */ ((await ask("Get", { name })).site));
  const remove = () => ({
    title: `Remove site ${name}`, verb: "Remove", name, command: dctl("sites remove", [name]),
    body: () => h("p", {}, "Its link ends, and its key stops working. The events that it has sent stay."),
    async run() {
      await ask("Remove", { name });
      location.hash = "#/sites";
      return `Site ${name} is removed.`;
    },
  });
  return () => [
    heading(clip(name, 64), { above: [["Sites", "#/sites"]], beside: poll.value && stateOf(poll.value.health),
      actions: poll.value && action("Remove", remove) }),
    loaded(poll, (site) => [
      h("div.tiles", {}, tile("Seen", seenOf(site)), tile("Waiting at the site", count(site.up)),
        tile("Waiting for it", count(site.down)), tile("Lost", count(site.lost))),
      h("div.card", {}, factsOf(site)),
      tablesOf(site),
    ]),
    sameWithDctl(dctl("sites show", [name])),
  ];
}

/** @type {import("../ui.js").Screen} */
export const sites = {
  name: "sites",
  title: "Sites",
  key: "i",
  service: "catalyst",
  open: (view) => view.path[0] ? openSite(view, view.path[0]) : openList(view),
  async search(text) {
    const { sites: found = [] } = await ask("List", { namePrefix: text, limit: 20 });
    return found.map((/** @type {Message} */ site) => ({ title: site.name, note: "site", address: address(["sites", site.name]) }));
  },
};
