// Streams: all of them with their groups, and one with its events.
import { address, age, bytes, clip, command, count, dctl, duration, facts, h, heading, input, link, loaded, NONE, Pages, plural,
  rate, sameWithDctl, section, sparkline, state, table, tile, time } from "../ui.js";
import { catalyst, Courses, fullName, groupState, listDeadLetters } from "./catalyst.js";
import { findingsAt } from "./findings.js";
import { openEvents } from "./stream_events.js";
import { openGroup } from "./stream_group.js";

/** @typedef {import("../ui.js").Child} Child */
/** @typedef {import("../ui.js").View} View */
/** @typedef {import("./catalyst.js").Stream} Stream */
/** @typedef {import("./catalyst.js").Group} Group */

/** @param {Stream} stream @returns {string} */
function retentionOf({ config: { ageMaxMs, bytesMax, eventsMax } }) {
  const limits = [ageMaxMs && duration(Number(ageMaxMs) * 1e6), bytesMax && bytes(bytesMax), eventsMax && plural(eventsMax, "event")];
  return limits.filter(Boolean).join(", ") || "no limit";
}

/** The card with the groups of a stream. @param {View} view @param {string} stream "" = all @returns {() => Child} */
function openGroups(view, stream) {
  const pages = new Pages(view);
  const lags = new Courses();
  const poll = view.poll(async () => {
    /** @type {[{groups?: Group[], nextPageToken?: string}, import("./catalyst.js").DeadLetters[]]} */
    const [{ groups = [], nextPageToken }, dead] =
      await Promise.all([catalyst("GroupService/List", { stream, pageToken: pages.token }), listDeadLetters(stream)]);
    lags.add(groups.map((group) => [fullName(group), Number(group.lag ?? 0)]));
    return { groups, nextPageToken, dead: new Map(dead.map((letters) => [`${letters.stream}/${letters.group}`, letters.events])) };
  });
  const href = (/** @type {Group} */ { config }) => address(["streams", config.stream, config.name]);
  return () => section("Groups", {}, loaded(poll, ({ groups, nextPageToken, dead }) => [table({
    label: "Groups", rows: groups, key: fullName,
    empty: ["No group yet. Its members would share the events.", command(dctl("groups create", [`${stream || "STREAM"}/NAME`]))],
    columns: [
      ["Group", (group) => link(href(group), stream ? group.config.name : fullName(group))],
      ["State", groupState, "nowrap"],
      ["Not done", (group) => count(group.lag), "number"],
      ["Trend", (group) => sparkline(lags.of(fullName(group)), "Events not done")],
      ["In flight", (group) => count(group.inFlight), "number"],
      ["Members", (group) => group.config.push?.url ? "webhook" : count(group.members?.length), "number"],
      ["Dead letters", (group) => {
        const n = dead.get(fullName(group));
        return n ? link(href(group), state("warn", plural(n, "dead letter"))) : NONE;
      }, "number"],
    ],
  }), pages.bar(nextPageToken)]));
}

/** @param {View} view */
function openList(view) {
  const pages = new Pages(view);
  const rates = new Courses();
  const poll = view.poll(async () => {
    /** @type {{streams?: Stream[], nextPageToken?: string}} */
    const page = await catalyst("StreamService/List", { namePrefix: view.query.prefix, pageToken: pages.token });
    rates.add((page.streams ?? []).map((stream) => [stream.config.name, stream.rate ?? 0]));
    return page;
  });
  const groups = openGroups(view, "");
  function narrow(/** @type {string} */ prefix) {
    pages.go();
    view.set({ prefix });
  }
  return () => [
    heading("Streams", { note: "Events in Catalyst, and the groups that work through them." }),
    findingsAt("#/streams"),
    section("All streams", { actions: input("Name begins with", view.query.prefix ?? "", narrow, { type: "search" }) },
      loaded(poll, ({ streams = [], nextPageToken }) => [table({
        label: "Streams", rows: streams, key: (stream) => stream.config.name, empty: "No stream has such a name.",
        columns: [
          ["Stream", ({ config }) => [link(address(["streams", config.name]), config.name),
            config.description && h("div.note.few", {}, clip(config.description, 120))]],
          ["Events/s", (stream) => rate(stream.rate ?? 0), "number"],
          ["Trend", (stream) => sparkline(rates.of(stream.config.name), "Events per second")],
          ["Events", (stream) => count(stream.events), "number"],
          ["Size", (stream) => bytes(stream.bytes), "number"],
          ["Kept", retentionOf, "soft"],
          ["Last event", (stream) => time(stream.lastTimeNs)],
          ["Groups", (stream) => count(stream.groups), "number"],
        ],
      }), pages.bar(nextPageToken)])),
    groups(),
    sameWithDctl(`${dctl("streams list", [view.query.prefix])}; ${dctl("groups list")}`),
  ];
}

/** @param {Stream} stream @returns {Child} */
function settingsOf({ config, durabilityInForce }) {
  const rules = (config.takes ?? []).map((rule) => Object.entries(rule).map(([name, pattern]) => `${name}=${pattern}`).join(" "));
  const durability = (durabilityInForce ?? config.durability ?? "DURABILITY_FSYNC").replace("DURABILITY_", "").toLowerCase();
  return facts([
    ["Takes", rules.length > 0 ? h("span.mono", {}, clip(rules.join(", "), 500))
      : config.name === "default" ? "what no other stream takes" : "what is published to it by name"],
    ["Durability", durability],
    ["When full", config.whenFull === "WHEN_FULL_REFUSE_NEW" ? "refuses new events" : "drops the oldest events"],
    ["Engine", config.backend ?? "journal"],
  ]);
}

/** @param {View} view @param {string} name */
function openStream(view, name) {
  const rates = new Courses();
  const poll = view.poll(async () => {
    /** @type {{stream: Stream}} */
    const { stream } = await catalyst("StreamService/Get", { name });
    rates.add([[name, stream.rate ?? 0]]);
    return stream;
  });
  const groups = openGroups(view, name);
  const events = openEvents(view, name, poll);
  return () => [
    heading(clip(name, 128), { above: [["Streams", "#/streams"]], note: poll.value?.config.description }),
    loaded(poll, (stream) => [
      h("div.tiles", {},
        tile("Events per second", rate(stream.rate ?? 0), { values: rates.of(name) }),
        tile("Events", count(stream.events),
          { note: stream.events && `sequences ${count(stream.firstSequence)} to ${count(stream.lastSequence)}` }),
        tile("Size", bytes(stream.bytes), { note: `kept: ${retentionOf(stream)}` }),
        tile("Oldest event", stream.events ? age(stream.firstTimeNs) : NONE, { note: stream.events && time(stream.firstTimeNs) }),
        tile("Consumers", count(stream.consumers))),
      h("div.card", {}, settingsOf(stream)),
      groups(),
      events(),
    ]),
  ];
}

/** @type {import("../ui.js").Screen} */
export const streams = {
  name: "streams",
  title: "Streams",
  key: "e",
  open(view) {
    const [stream, group] = view.path;
    return group ? openGroup(view, stream, group) : stream ? openStream(view, stream) : openList(view);
  },
  async search() {
    /** @type {[{streams?: Stream[]}, {groups?: Group[]}]} */
    const [{ streams = [] }, { groups = [] }] =
      await Promise.all([catalyst("StreamService/List", { limit: 1000 }), catalyst("GroupService/List", { limit: 1000 })]);
    return [
      ...streams.map(({ config }) => ({ title: config.name, note: "stream", address: address(["streams", config.name]) })),
      ...groups.map((group) => ({ title: fullName(group), note: "group", address: address(["streams", group.config.stream, group.config.name]) })),
    ];
  },
};
