// Which route takes a request, and why the others do not. Fuse is asked while a person types.
import { drawNow } from "../dom.js";
import { codeOf, reason } from "../rpc.js";
import { button, clip, dctl, facts, h, input, loaded, notice, sameWithDctl, section, select, state, table } from "../ui.js";
import { anyUsable, problemNotices, routeLink, routing, targetTable } from "./fuse.js";
import { splitUrl } from "./route_text.js";

/** @typedef {import("../ui.js").Child} Child */
/** @typedef {import("../ui.js").View} View */
/**
 * @typedef {{winner?: string, virtualHost?: string, verdicts?: {route: string, outcome: string, reason?: string}[],
 *   targets?: import("./fuse.js").TargetState[], rewrittenPath?: string, rewrittenHost?: string, refusal?: string,
 *   authorizationServer?: import("./fuse.js").TargetState,
 *   forwardingHeaders?: {name: string, value?: string}[], retries?: string, status?: number, location?: string,
 *   body?: string, effects?: {filter: string, text: string}[],
 *   problems?: Parameters<typeof problemNotices>[0]}} Explanation
 */

const METHODS = ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS"];
/** @type {Record<string, [import("../ui.js").Tone, string]>} */
const OUTCOMES = { WINS: ["ok", "wins"], LATER: ["busy", "comes later"], NO_MATCH: ["idle", "no match"], NOT_HERE: ["idle", "not here"] };
/** The values of these do not go into the address of the screen, which people pass on. */
const SECRET = /^\s*(authorization|proxy-authorization|cookie)\s*:.*/is;

/** @param {View} view @param {string[]} lines "name: value" */
async function ask({ query: { method, url = "", group, listener, client } }, lines) {
  if (!url.trim()) return undefined;
  const headers = lines.filter((line) => line.trim()).map((line) => line.split(":"))
    .map(([name, ...value]) => ({ name: name.trim(), value: value.join(":").trim() }));
  const parts = splitUrl(url);
  const command = dctl("routes explain", [method ?? "GET", `${parts.host && `${parts.https ? "https" : "http"}://`}${parts.host}${parts.path}`],
    { header: headers.map(({ name, value }) => `${name}: ${value}`), group, listener, client });
  try {
    return { command, answer: /** @type {Explanation} */ (await routing("Explain", { method, ...parts, headers, group, listener, client })) };
  } catch (error) {
    if (codeOf(error) !== "invalid_argument") throw error;
    return { problem: reason(error) };
  }
}

/** @param {Explanation} answer @returns {Child} */
function outcomeOf({ winner, refusal, status, location, body, targets = [], authorizationServer }) {
  const own = status && `with ${status}${location ? ` to ${clip(location, 300)}` : ""}${body ? `: ${clip(body, 300)}` : "."}`;
  if (refusal) return notice("warn", h("strong", {}, "Refused with 400"), ": ", refusal);
  if (!winner) return notice("warn", h("strong", {}, "No route takes it."), own ? ` The listener answers ${own}` : " The answer is 404.");
  if (authorizationServer && !anyUsable([authorizationServer])) {
    return notice("warn", h("strong", {}, routeLink(winner), " takes it"), ", but its authorization server has no usable instance.");
  }
  const usable = Boolean(own) || anyUsable(targets);
  return notice(usable ? "ok" : "warn", h("strong", {}, routeLink(winner), " takes it"),
    own ? `. The proxy answers ${own}` : usable ? "." : ", but has no usable instance.");
}

/** @param {Explanation} answer @returns {Child} */
function describe(answer) {
  const { verdicts = [], targets = [], effects = [], forwardingHeaders = [] } = answer;
  const lines = (/** @type {string[]} */ texts) => texts.length > 0 && texts.map((text) => h("div", {}, h("span.mono", {}, clip(text, 300))));
  return [
    h("div.body.outcome", {}, outcomeOf(answer), problemNotices(answer.problems)),
    answer.winner && facts([
      ["Virtual host", answer.virtualHost],
      ["Path at the target", answer.rewrittenPath && lines([answer.rewrittenPath])],
      ["Host at the target", answer.rewrittenHost],
      ["Retries", answer.retries],
      ["Filters", lines(effects.map(({ filter, text }) => `${filter}: ${text}`))],
      ["Forwarding headers", lines(forwardingHeaders.map(({ name, value = "" }) => `${name}: ${value}`))],
    ]),
    answer.authorizationServer && targetTable([answer.authorizationServer], true),
    targets.length > 0 && targetTable(targets),
    verdicts.length > 0 && table({
      label: "Verdicts", rows: verdicts, key: (verdict) => verdict.route, pageRows: 10, rowClass: ({ outcome }) => outcome === "WINS" && "chosen",
      columns: [
        ["Route", (verdict) => routeLink(verdict.route), "brief"],
        ["Outcome", ({ outcome }) => state(...OUTCOMES[outcome] ?? ["idle", outcome]), "nowrap"],
        ["Why", (verdict) => clip(verdict.reason ?? "", 500), "wide"],
      ],
    }),
  ];
}

/** @param {View} view @returns {() => Child} */
export function openExplain(view) {
  const headers = view.query.headers?.split("\n") ?? [];
  let more = Boolean(view.query.group || view.query.listener || view.query.client);
  const poll = view.poll(() => ask(view, headers));
  /** Like Array.splice. @param {number} at @param {...string} lines */
  function replaceHeader(at, ...lines) {
    headers.splice(at, 1, ...lines);
    view.set({ headers: headers.map((line) => line.replace(SECRET, "$1:")).join("\n") });
  }
  function addHeader() {
    headers.push("");
    drawNow();
    /** @type {HTMLElement | null} */ (document.querySelector(`[name="Header ${headers.length}"]`))?.focus();
  }
  const field = (/** @type {string} */ label, /** @type {string} */ name, /** @type {object} */ attributes) =>
    input(label, view.query[name] ?? "", (value) => view.set({ [name]: value }), attributes);
  return () => section("Explain a request", { note: "Nothing is sent." },
    h("div.bar", {},
      select("Method", view.query.method ?? "GET", METHODS, (method) => view.set({ method })),
      field("URL", "url", { class: "wide", placeholder: "https://shop.example.com/api/orders", inputmode: "url" }),
      button("Add a header", addHeader),
      button("More", () => more = !more, { class: "quiet", "aria-expanded": more })),
    headers.map((line, i) => h("div.bar", {},
      input(`Header ${i + 1}`, line, (text) => replaceHeader(i, text), { class: "wide", placeholder: "x-beta: on" }),
      button("Remove", () => replaceHeader(i), { class: "quiet", "aria-label": `Remove header ${i + 1}` }))),
    more && h("div.bar", {}, field("Listener", "listener", { placeholder: "default" }), field("Node group", "group", {}),
      field("Client address", "client", { placeholder: "203.0.113.7" })),
    view.query.url && loaded(poll, (result) => result &&
      (result.answer ? [describe(result.answer), sameWithDctl(result.command)] : notice("warn", result.problem))));
}
