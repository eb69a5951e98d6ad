// Routes in words. It knows no DOM.

/** @typedef {{invert?: boolean} & Record<string, unknown>} StringMatch */
/**
 * @typedef {{host?: string, prefix?: string, path?: string, pathPrefix?: string, regex?: string, methods?: string[],
 *   grpcMatchOptions?: {service?: string, method?: string}, headers?: {key?: string, value?: string},
 *   headerMatches?: {name: string, value?: StringMatch}[], queryMatches?: {name: string, value?: StringMatch}[]}} Match
 */
/**
 * @typedef {{respond?: {status: number},
 *   redirect?: {status?: number, scheme?: string, host?: string, port?: number, path?: string, prefix?: string}}} Answer of the proxy itself
 */
/** @typedef {Answer & {service?: string, host?: string, port?: number, weight?: number}} Target */
/** @typedef {Answer & {name: string, match?: Match, endpoint?: Target, targets?: Target[], enableHttp2?: boolean, priority?: number, externalAuth?: object}} Route */

/** The fields that the functions below, or the screen, show by themselves. */
const NOT_FILTERS = ["name", "match", "endpoint", "targets", "enableHttp2", "priority"];

/** @param {string} name in camel case @returns {string} */
const wordsOf = (name) => name.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);

/** @param {Match} match @returns {string} */
function pathText({ path, prefix, pathPrefix, regex, grpcMatchOptions: grpc }) {
  if (path) return `path ${path}`;
  if (prefix) return `prefix ${prefix}`;
  if (pathPrefix) return `path prefix ${pathPrefix}`;
  if (regex) return `regex ${regex}`;
  return grpc ? `gRPC ${grpc.service || "*"}/${grpc.method || "*"}` : "every path";
}

/** @param {StringMatch} [match] @returns {string} */
function conditionText({ invert, ...rest } = {}) {
  const [kind, value] = Object.entries(rest)[0] ?? ["present", true];
  if (kind === "present") return Boolean(value) === Boolean(invert) ? "is absent" : "is present";
  /** @type {Record<string, string[]>} */
  const verbs = { exact: ["is", "is not"], prefix: ["begins with", "does not begin with"],
    suffix: ["ends with", "does not end with"], contains: ["contains", "does not contain"] };
  return `${(verbs[kind] ?? ["matches", "does not match"])[invert ? 1 : 0]} '${value}'`;
}

/** @param {Route} route @returns {string[]} all that must hold, without the host */
export function conditionsOf({ match = {} }) {
  const { methods = [], headers, headerMatches = [], queryMatches = [] } = match;
  return [
    pathText(match),
    methods.join(" or "),
    headers ? `header ${headers.key} ${conditionText(headers.value ? { exact: headers.value } : {})}` : "",
    ...headerMatches.map(({ name, value }) => `header ${name} ${conditionText(value)}`),
    ...queryMatches.map(({ name, value }) => `parameter ${name} ${conditionText(value)}`),
  ].filter(Boolean);
}

/** @param {Answer} answer @returns {string} "" if requests are passed on */
function answerText({ redirect, respond }) {
  if (!redirect) return respond ? `answers ${respond.status}` : "";
  const { status = 302, scheme, host = "", port, path = "", prefix = "" } = redirect;
  return `redirects ${status} ${scheme ? `${scheme}://` : ""}${host}${port ? `:${port}` : ""}${path}${prefix}`;
}

/** @param {Route} route @returns {string} */
export function destinationOf(route) {
  const { endpoint, targets = endpoint?.host ? [endpoint] : [] } = route;
  const total = targets.reduce((sum, { weight = 0 }) => sum + weight, 0);
  return answerText(route) || targets.map((target) => {
    const { service, host = "", port, weight = 0 } = target;
    const share = targets.length > 1 && total ? ` ${Math.round(1000 * weight / total) / 10} %` : "";
    return (answerText(target) || service || `${host.includes(":") ? `[${host}]` : host}:${port}`) + share;
  }).join(", ");
}

/** Fields that a later version adds appear here by themselves. @param {Route} route @returns {[name: string, value: unknown][]} */
export function filtersOf(route) {
  return Object.entries(route).filter(([name]) => !NOT_FILTERS.includes(name)).map(([name, value]) => [wordsOf(name), value]);
}

/**
 * Unlike `new URL`, this leaves the path as it was typed: how a proxy normalizes it is Fuse's to say.
 * @param {string} url "https://host/path", "host/path" or "/path"
 * @returns {{https: boolean, host: string, path: string}}
 */
export function splitUrl(url) {
  const [, scheme = "", authority = "", path = ""] = /^(?:(?:([a-z]+):)?\/\/)?([^/?#]*)([^#]*)/i.exec(url.trim()) ?? [];
  return {
    https: scheme.toLowerCase() === "https",
    host: authority.replace(/^.*@/, "").replace(/:\d*$/, ""),
    path: path.startsWith("/") ? path : `/${path}`,
  };
}

/** @param {Route} route @returns {string} an address that has the route's host and path, as far as they can be guessed */
export function exampleOf({ match = {} }) {
  const grpc = match.grpcMatchOptions;
  const path = match.path || match.prefix || match.pathPrefix || (grpc?.service ? `/${grpc.service}/${grpc.method ?? ""}` : "/");
  return match.host && match.host !== "*" ? `http://${match.host.replace("*", "www")}${path}` : path;
}
