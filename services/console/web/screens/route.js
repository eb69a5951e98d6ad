// One route: what it does now, what is wrong with it, and its versions.
import { codeOf, reason, unless } from "../rpc.js";
import { action, address, button, clip, code, dctl, empty, facts, h, heading, input, link, loaded, notice, quote, redraw,
  sameWithDctl, section, select, state, table, time } from "../ui.js";
import { anyUsable, networking, problemNotices, problemText, routing, targetTable } from "./fuse.js";
import { conditionsOf, destinationOf, exampleOf, filtersOf } from "./route_text.js";

/** @typedef {import("../ui.js").Action} Action */
/** @typedef {import("../ui.js").Child} Child */
/** @typedef {import("../ui.js").View} View */
/** @typedef {import("./fuse.js").RouteState} RouteState */
/**
 * @typedef {{route: import("./route_text.js").Route, change: string, actor?: string, time?: string,
 *   rolledBackTo?: string, version: string}} Version
 */
/** @typedef {{fromVersion?: string, toVersion?: string, changes?: {field: string, from?: string, to?: string}[]}} Diff */

const TEMPLATE = { name: "api", match: { pathPrefix: "/api" }, targets: [{ service: "shop" }] };

/** @param {Diff} diff @returns {Child} */
function diffTable({ changes = [] }) {
  return table({
    label: "Differences", rows: changes, key: (change) => change.field, empty: "These versions are the same.", pageRows: 20,
    columns: [
      ["Field", (change) => clip(change.field, 200), "mono"],
      ["Before", ({ from }) => from ? h("del.was", {}, clip(from, 2000)) : h("span.soft.nowrap", {}, "not set"), "mono"],
      ["After", ({ to }) => to ? h("ins.is", {}, clip(to, 2000)) : h("span.soft.nowrap", {}, "not set"), "mono"],
    ],
  });
}

/** @param {Version} theirs @param {() => unknown} accept @returns {Child} */
function conflict({ actor, change, version, time: when }, accept) {
  return h("div.newer", {}, notice("warn", h("strong", {}, `${clip(actor ?? "Somebody", 100)} has ${change === "DELETED" ? "deleted" : "changed"} the route`),
    ` in v${version}, at `, time(when), ". ", button(`Compare with v${version} instead`, accept, { class: "link" })));
}

/** @param {string} name @param {string} toVersion @param {Version} newest that the screen shows @returns {Action} */
function rollBack(name, toVersion, newest) {
  /** @type {Child} */
  let preview;
  let base = newest;
  /** @type {Version | undefined} what somebody else has made of the route since `base` */
  let theirs;
  const expected = () => base.change === "DELETED" ? "0" : base.version;
  /** @param {Version} from */
  async function startFrom(from) {
    [base, theirs, preview] = [from, undefined, empty("Loading the differences…")];
    preview = from.change === "DELETED" ? h("p", {}, "The route is deleted now, and comes back.")
      : await routing("Diff", { name, fromVersion: from.version, toVersion }).then(diffTable, (error) => notice("warn", reason(error)));
    redraw();
  }
  startFrom(newest);
  return {
    title: `Roll ${name} back to v${toVersion}`,
    verb: "Roll back",
    body: () => [h("p", {}, `The content of v${toVersion} becomes a new version, which all proxies get.`), h("div", {}, preview),
      theirs && conflict(theirs, startFrom.bind(null, theirs))],
    command: () => dctl("routes rollback", [name, toVersion], { expect: expected() }),
    async run() {
      const { version, problems = [] } = await routing("Rollback", { name, toVersion, expectedVersion: expected() }).catch(async (error) => {
        if (codeOf(error) !== "aborted") throw error;
        theirs = (await routing("History", { name, limit: 1 }).catch(() => {}))?.versions[0];
        throw new Error("Nothing was changed: somebody else changed the route first.", { cause: error });
      });
      if (!version) throw new Error(problems.map(problemText).join("\n"));
      return `Route ${name} is rolled back, as v${version}.`;
    },
  };
}

/** @param {RouteState} current @returns {Action} */
function deleteRoute({ route: { name }, version }) {
  return {
    title: `Delete route ${name}`,
    verb: "Delete",
    name,
    body: () => h("p", {}, "Its requests go to the next route that matches, or get 404. Its versions stay, so it can be brought back."),
    command: dctl("routes delete", [name], { expect: version }),
    async run() {
      const answer = await networking("DeleteRoute", { name, expectedVersion: version });
      if (answer.code !== "DELETE_ROUTE_OK") throw new Error("Fuse did not delete the route.");
      return [`Route ${name} is deleted.`, ...answer.problems ?? []].join(" Warning: ");
    },
  };
}

/** @param {string} text @param {RouteState} [current] @returns {object} */
function parseRoute(text, current) {
  const route = JSON.parse(text);
  if (!route?.name) throw new Error("A route is an object with a name.");
  if (current && route.name !== current.route.name) throw new Error("The name cannot change. Add a route with the new name instead.");
  return route;
}

/** Fuse checks the text while it is typed. A change by somebody else is not overwritten. @param {RouteState} [current] @returns {Action} */
export function editRoute(current) {
  let text = JSON.stringify(current?.route ?? TEMPLATE, null, 2);
  /** @type {Child} */
  let verdict;
  const expectedVersion = current?.version ?? "0";
  async function check(/** @type {string} */ typed) {
    text = typed;
    const shown = await Promise.resolve().then(() => routing("Validate", { route: parseRoute(typed, current) })).then(
      ({ problems }) => problems ? problemNotices(problems) : notice("ok", "Fuse finds nothing wrong."), (error) => notice("warn", reason(error)));
    if (typed === text) verdict = shown;
  }
  return {
    title: current ? `Edit route ${current.route.name}` : "Add a route",
    verb: "Save",
    body: () => [input("Route as JSON", text, check, { rows: 14, autofocus: true }), verdict],
    command: () => `printf %s ${quote(text.replace(/\n\s*/g, " "))} | ${dctl("routes add -f -", [], { expect: expectedVersion })}`,
    async run() {
      const answer = await networking("AddRoute", { route: parseRoute(text, current), expectedVersion }).catch((error) => {
        throw codeOf(error) === "aborted" ? new Error(`Nothing was saved: ${reason(error)}`) : error;
      });
      if (answer.code !== "OK") throw new Error(answer.problems?.join("\n") ?? "Fuse refused the route.");
      return `Route ${answer.name} is saved, as v${answer.version}.`;
    },
  };
}

/** @param {RouteState} current @param {Version[]} versions @returns {Child} */
function quarantineNotices({ route, quarantines = [] }, versions) {
  const before = versions.slice(1).find(({ change }) => change !== "DELETED")?.version;
  const offer = (/** @type {string | undefined} */ to) => to && action(`Roll back to v${to}`, () => rollBack(route.name, to, versions[0]));
  return quarantines.map(({ group, version, instead, proxy = "", text = "", time: since }) => notice("bad",
    h("strong", {}, `v${version} is quarantined`, group && ` for the group ${clip(group, 100)}`), " since ", time(since), ". ",
    route.externalAuth ? "These proxies answer its requests with 503, because it has an authorization server."
      : instead ? `These proxies still use v${instead}.` : "These proxies do not have the route.",
    ` ${clip(proxy, 100)} said:`,
    h("div.said", {}, code(text, `What ${clip(proxy, 100)} said`)),
    offer(instead ?? before)));
}

/** @param {RouteState} current @returns {Child} */
function describeRoute({ route, targets = [], authorizationServer }) {
  const filters = filtersOf(route);
  const valueOf = (/** @type {unknown} */ value) => value === true ? "on" : typeof value === "string" ? value : JSON.stringify(value);
  return [
    h("div.card", {}, facts([
      ["Host", route.match?.host ?? "*"],
      ["Match", conditionsOf(route).map((condition) => h("div", {}, clip(condition, 1100)))],
      ["Priority", route.priority ?? 0],
    ])),
    h("div.columns", {},
      section("Targets", { note: targets.length > 0 && (route.enableHttp2 ? "by HTTP/2" : "by HTTP/1.1") },
        targets.length > 0 ? targetTable(targets) : h("p", {}, `The proxy ${clip(destinationOf(route), 500)}.`),
        authorizationServer && targetTable([authorizationServer], true)),
      section("Filters", {}, table({
        label: "Filters", rows: filters, key: ([name]) => name, empty: "None. Requests are passed on as they are.",
        columns: [["Filter", ([name]) => name, "nowrap"], ["Setting", ([, value]) => clip(valueOf(value), 1000), "wide mono"]],
      }))),
  ];
}

/** @param {View} view @param {string} name @param {Version[]} versions @param {Diff | undefined} diff @returns {Child} */
function describeHistory(view, name, versions, diff) {
  const whatOf = (/** @type {Version} */ { change, rolledBackTo }) => rolledBackTo ? `rolled back to v${rolledBackTo}` : change.toLowerCase();
  /** @type {[string, string][]} */
  const options = versions.map(({ version }) => [version, `v${version}`]);
  const { fromVersion: from = "", toVersion: to = "" } = diff ?? {};
  return h("div.columns", {},
    section("History", {}, table({
      label: "History", rows: versions, key: ({ version }) => version, pageRows: 10, rowClass: ({ version }) => version === to && "chosen",
      columns: [
        ["Version", ({ version }) => version === versions.at(-1)?.version ? `v${version}`
          : button(`v${version}`, () => view.set({ from: "", to: version }), { class: "link", "aria-label": `What changed in v${version}` }), "nowrap"],
        ["Time", (version) => time(version.time)],
        ["Change", (version) => [whatOf(version), version.actor && h("span.soft", {}, ` by ${clip(version.actor, 100)}`)], "wide"],
        ["Actions", ({ version, change }) => version !== versions[0].version && change !== "DELETED" &&
          action("Roll back", () => rollBack(name, version, versions[0]), { "aria-label": `Roll back to v${version}` }), "actions"],
      ],
    })),
    section("Differences", { actions: diff && [select("From", from, options, (version) => view.set({ from: version, to })),
      select("To", to, options, (version) => view.set({ from, to: version }))] },
    diff ? [diffTable(diff), sameWithDctl(dctl("routes diff", [name, from, to]))] : empty("There is no earlier version to compare with.")));
}

/** @param {View} view @param {string} name */
async function load(view, name) {
  /** @type {[RouteState | undefined, {versions?: Version[]}]} */
  const [current, { versions = [] }] = await Promise.all([routing("GetRoute", { name }).catch(unless("not_found")), routing("History", { name })]);
  const known = (/** @type {string | undefined} */ wanted) => versions.findIndex(({ version }) => version === wanted);
  const to = Math.max(0, known(view.query.to));
  const from = known(view.query.from) >= 0 ? known(view.query.from) : to + 1;
  /** @type {Diff | undefined} */
  const diff = versions[from] && await routing("Diff", { name, fromVersion: versions[from].version, toVersion: versions[to].version });
  return { current, versions, diff };
}

/** @param {RouteState | undefined} current @returns {Child} */
function stateOf(current) {
  if (!current) return state("idle", "deleted");
  if (current.quarantines) return state("bad", "quarantined");
  if (current.authorizationServer && !anyUsable([current.authorizationServer])) return state("bad", "no usable authorization server");
  return current.targets && !anyUsable(current.targets) ? state("bad", "no usable instance") : state("ok", "in force");
}

/** @param {View} view @param {string} name */
export function openRoute(view, name) {
  const poll = view.poll(() => load(view, name));
  return () => {
    const current = poll.value?.current;
    return [
      heading(clip(name, 128), {
        above: [["Routes", "#/routes"]],
        beside: poll.value && stateOf(current),
        note: current && [`v${current.version}, `, time(current.time), current.actor && ` by ${clip(current.actor, 100)}`],
        actions: current && [link(address(["routes"], { url: exampleOf(current.route) }), "Explain a request"),
          action("Edit…", () => editRoute(current)), action("Delete…", () => deleteRoute(current))],
      }),
      loaded(poll, ({ versions, diff }) => [
        current ? [quarantineNotices(current, versions), problemNotices(current.problems), describeRoute(current)]
          : notice("idle", "This route is deleted. Roll back to an earlier version to get it again."),
        describeHistory(view, name, versions, diff),
        sameWithDctl(`${dctl("routes get", [name])}; ${dctl("routes history", [name])}`),
      ]),
    ];
  };
}
