// What the screens about routes share: Fuse's messages, and the table of a route's targets.
import { call } from "../rpc.js";
import { address, clip, h, link, notice, percent, state, table } from "../ui.js";

/** @typedef {import("./route_text.js").Route} Route */
/** @typedef {{severity: string, field?: string, text: string, route?: string}} Problem */
/** @typedef {{group?: string, version: string, instead?: string, proxy?: string, text?: string, time?: string}} Quarantine */
/** @typedef {{address: string, pid?: string, usable?: boolean, reason?: string, ip?: string, tlsName?: string}} Endpoint */
/** @typedef {{target: string, share?: number, endpoints?: Endpoint[]}} TargetState */
/**
 * @typedef {{route: Route, version: string, time?: string, actor?: string, problems?: Problem[],
 *   quarantines?: Quarantine[], targets?: TargetState[], authorizationServer?: TargetState}} RouteState
 */

/** How Fuse names a target that is a redirect or a fixed answer. */
const OWN_ANSWER = "the proxy's own answer";

/** @param {TargetState[]} targets @returns {boolean} */
export const anyUsable = (targets) => targets.some(({ target, endpoints }) => target === OWN_ANSWER || endpoints?.some(({ usable }) => usable));

/** @param {string} method of RoutingService @param {object} [request] */
export const routing = (method, request) => call("fuse", `draft.routing.v1.RoutingService/${method}`, request);

/** @param {string} method of NetworkingService @param {object} request */
export const networking = (method, request) => call("fuse", `core.control_plane.networking.v1.NetworkingService/${method}`, request);

/** @param {string} name */
export const routeLink = (name) => link(address(["routes", name]), name);

/** @param {Problem} problem @returns {string} */
export const problemText = ({ field, text }) => clip(field ? `${field}: ${text}` : text, 1000);

/** @param {Problem[]} [problems] */
export function problemNotices(problems = []) {
  return problems.slice(0, 20).map((problem) => notice(problem.severity === "ERROR" ? "bad" : "warn", problemText(problem),
    problem.route && [" See ", routeLink(problem.route), "."]));
}

/** @param {TargetState[]} targets @param {boolean} [authorizes] it is the route's authorization server, which has no share */
export function targetTable(targets, authorizes = false) {
  const rows = targets.flatMap(({ target, share = 0, endpoints = [] }, n) =>
    (endpoints.length > 0 ? endpoints : [undefined]).map((endpoint, i) =>
      ({ key: `${n} ${endpoint?.pid ?? endpoint?.address}`, target, share, endpoint, first: i === 0, service: /^service (.*)/s.exec(target)?.[1] })));
  return table({
    label: authorizes ? "Authorization server" : "Targets", rows, key: (row) => row.key, pageRows: 20,
    columns: [
      [authorizes ? "Authorization server" : "Target", ({ target, service, first }) => first && (service ? link(address(["services", service]), service) : target)],
      !authorizes && ["Share", ({ share, first }) => first && percent(share / 1000), "number"],
      ["Instance", ({ endpoint, service }) => endpoint && [
        service && endpoint.pid ? link(address(["services", service, endpoint.pid]), endpoint.address || endpoint.pid) : endpoint.address,
        endpoint.ip && h("span.note", {}, ` at ${endpoint.ip}`), endpoint.tlsName && h("span.note", {}, ` TLS as ${endpoint.tlsName}`)]],
      ["State", ({ target, endpoint }) => endpoint?.usable || target === OWN_ANSWER ? state("ok", "usable")
        : state("bad", endpoint ? clip(endpoint.reason ?? "not usable", 200) : "no instance")],
    ],
  });
}
