// Routes: which one takes a request, all of them, and the proxies that have them.
import { findings } from "../platform.js";
import { action, address, age, button, clip, command, count, dctl, duration, facts, failure, h, heading, input, loaded, NONE, notice,
  openDialog, plural, sameWithDctl, section, state, table, time } from "../ui.js";
import { findingsAt } from "./findings.js";
import { networking, problemText, routeLink, routing } from "./fuse.js";
import { editRoute, openRoute } from "./route.js";
import { openExplain } from "./route_explain.js";
import { conditionsOf, destinationOf, filtersOf } from "./route_text.js";

/** @typedef {import("../ui.js").Child} Child */
/** @typedef {import("../ui.js").View} View */
/** @typedef {import("./fuse.js").RouteState} RouteState */
/**
 * @typedef {{type: string, sentVersion?: string, ackedVersion?: string, sentTime?: string, ackLagUs?: string,
 *   nacks?: string, lastNack?: string, lastNackTime?: string}} Resources
 */
/**
 * @typedef {{id: string, group?: string, userAgent?: string, address?: string, protocol?: string,
 *   connectedTime?: string, disconnectedTime?: string, inSync?: boolean, resources?: Resources[]}} Proxy
 */

/** All routes, as Fuse's Watch tells them. After an interruption the old ones stay until the new ones are complete. */
class RouteList {
  /** @param {View} view */
  constructor(view) {
    /** @type {Map<string, RouteState>} */
    this.coming = new Map();
    /** @type {Map<string, RouteState> | undefined} */
    this.complete = undefined;
    /** @type {{state: RouteState, words: string}[] | undefined} */
    this.sorted = undefined;
    this.watch = view.watch("fuse", "draft.routing.v1.RoutingService/Watch", () => {
      this.coming = new Map();
      return {};
    }, (event) => this.receive(event));
  }

  /** @param {{type: string, state: RouteState}} event */
  receive({ type, state }) {
    if (type === "RESYNC") this.coming = new Map();
    else if (type === "SYNCED") this.complete = this.coming;
    else if (type === "DELETED") this.coming.delete(state.route.name);
    else this.coming.set(state.route.name, state);
    if (this.complete === this.coming) this.sorted = undefined;
  }

  /** @param {string} text @returns {RouteState[]} quarantined ones first, then by name */
  find(text) {
    this.sorted ??= [...this.complete?.values() ?? []]
      .sort((a, b) => Number(!a.quarantines) - Number(!b.quarantines) || (a.route.name < b.route.name ? -1 : 1))
      .map((state) => ({ state, words: [state.route.name, state.route.match?.host, ...conditionsOf(state.route), destinationOf(state.route)]
        .join(" ").toLowerCase() }));
    return this.sorted.filter(({ words }) => words.includes(text.trim().toLowerCase())).map(({ state }) => state);
  }
}

/** @param {RouteState} routeState @returns {Child} */
function stateOf({ route, quarantines, problems = [] }) {
  if (quarantines) return state("bad", "quarantined");
  if (findings().some((finding) => finding.id === `route-unusable/${route.name}`)) return state("bad", "no usable instance");
  return problems.length === 0 ? state("ok", "in force")
    : h("span", { title: problemText(problems[0]) }, state("warn", plural(problems.length, "warning")));
}

/** @param {RouteList} list @param {string} text @returns {Child} */
function routeTable(list, text) {
  if (!list.complete) return list.watch.error ? failure(list.watch.error) : h("div.loading", { "aria-busy": true }, "Loading…");
  return [Boolean(list.watch.error) && failure(list.watch.error), table({
    label: "Routes", rows: list.find(text), key: ({ route }) => route.name, pageRows: 50,
    empty: text ? "No route has this text." : ["No route yet.", command("dctl routes add api --prefix /api/ --service shop")],
    columns: [
      ["Route", ({ route }) => h("div", {}, routeLink(route.name)), "fit name"],
      ["State", stateOf, "nowrap"],
      ["Host", ({ route }) => route.match?.host ?? "*", "brief"],
      ["Match", ({ route }) => h("div.few", {}, clip(conditionsOf(route).join(", "), 200)), "wide"],
      ["Goes to", ({ route }) => clip(destinationOf(route), 120), "brief"],
      ["Filters", ({ route }) => filtersOf(route).length > 0 && h("span.tags", {}, filtersOf(route).map(([name]) => h("span.tag", {}, name)))],
      ["Changed", (route) => time(route.time)],
    ],
  })];
}

/** @param {Proxy} proxy @returns {Child} */
function syncOf({ inSync, disconnectedTime, resources = [] }) {
  if (disconnectedTime) return state("bad", `disconnected for ${age(disconnectedTime)}`);
  if (inSync) return state("ok", "in sync");
  const open = resources.find((kind) => kind.sentVersion !== kind.ackedVersion);
  if (open?.lastNackTime && Date.parse(open.lastNackTime) >= Date.parse(open.sentTime ?? "")) return state("bad", "refused a change");
  return state("warn", open?.sentTime ? `behind for ${age(open.sentTime)}` : "behind");
}

/** @param {Proxy | undefined} proxy @returns {Child} */
function describeProxy(proxy) {
  if (!proxy) return notice("warn", "This proxy is no longer connected.");
  const { resources = [] } = proxy;
  return [
    h("div.first", { tabindex: -1 }, facts([["State", syncOf(proxy)], ["Software", clip(proxy.userAgent ?? "", 200)], ["Group", clip(proxy.group ?? "", 200)],
      ["Address", proxy.address], ["Protocol", proxy.protocol], ["Connected", time(proxy.connectedTime)]])),
    table({
      label: "Resources", rows: resources, key: (kind) => kind.type,
      columns: [
        ["Type", (kind) => clip(kind.type.split(".").at(-1) ?? "", 60)],
        ["Sent", (kind) => clip(kind.sentVersion ?? NONE, 20), "mono"],
        ["Acknowledged", (kind) => clip(kind.ackedVersion ?? NONE, 20), "mono"],
        ["After", (kind) => duration(1000 * Number(kind.ackLagUs ?? 0)), "number"],
        ["Refusals", (kind) => count(kind.nacks), "number"],
      ],
    }),
    resources.map((kind) => kind.lastNack && notice("warn", h("strong", {}, "Last refusal, at ", time(kind.lastNackTime)), "\n", kind.lastNack)),
    sameWithDctl(dctl("proxies get", [proxy.id])),
  ];
}

/** @param {View} view @returns {() => Child} */
function openProxies(view) {
  /** @type {import("../view.js").Poll<{proxies?: Proxy[], total?: number}>} */
  const poll = view.poll(() => routing("ListProxies"));
  const show = (/** @type {string} */ id) =>
    openDialog(`Proxy ${clip(id, 100)}`, () => describeProxy(poll.value?.proxies?.find((proxy) => proxy.id === id)), "broad");
  return () => section("Proxies", {}, loaded(poll, ({ proxies = [], total = 0 }) => [table({
    label: "Proxies", key: (proxy) => proxy.id, pageRows: 20,
    rows: [...proxies].sort((a, b) => Number(a.inSync ?? false) - Number(b.inSync ?? false)),
    empty: "No proxy is connected, so no route takes requests. Set fuse.haproxy.enabled, or connect Envoy or gRPC clients by xDS.",
    columns: [
      ["Proxy", ({ id }) => button(clip(id, 100), () => show(id), { class: "link" })],
      ["State", syncOf, "nowrap"],
      ["Group", (proxy) => clip(proxy.group ?? NONE, 60)],
      ["Software", (proxy) => clip(proxy.userAgent ?? "", 60), "soft"],
      ["Last change took", ({ resources = [] }) => duration(1000 * Math.max(0, ...resources.map((kind) => Number(kind.ackLagUs ?? 0)))), "number"],
      ["Connected", (proxy) => time(proxy.connectedTime)],
    ],
  }), total > proxies.length && h("p.note", {}, `${count(total - proxies.length)} more are connected.`)]));
}

/** @param {View} view */
function openList(view) {
  const list = new RouteList(view);
  const explain = openExplain(view);
  const proxies = openProxies(view);
  return () => [
    heading("Routes", { note: "How requests from outside reach services.", actions: action("Add a route…", () => editRoute()) }),
    findingsAt("#/routes"),
    explain(),
    section("All routes", { note: list.complete && count(list.complete.size),
      actions: input("Find", view.query.find ?? "", (find) => view.set({ find }), { type: "search" }) },
    routeTable(list, view.query.find ?? "")),
    proxies(),
    sameWithDctl("dctl routes list; dctl proxies list"),
  ];
}

/** @type {import("../ui.js").Screen} */
export const routes = {
  name: "routes",
  title: "Routes",
  key: "r",
  open: (view) => view.path[0] ? openRoute(view, view.path[0]) : openList(view),
  async search() {
    /** @type {{routes?: {name: string}[]}} */
    const { routes = [] } = await networking("ListRoutes", { limit: 2000 });
    return routes.map(({ name }) => ({ title: name, note: "route", address: address(["routes", name]) }));
  },
};
