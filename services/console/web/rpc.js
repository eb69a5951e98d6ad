// Calls in the Connect protocol with JSON. A method is named "package.Service/Method".

const TIMEOUT_MS = 15000;
const GRPC_CONNECT = /failed to connect to all addresses; last error: \w+: ipv[46]:(\S+):(?: Failed to connect to remote host:)?/;

/** @type {Record<number, string>} for answers without a code */
const CODES = { 400: "internal", 401: "unauthenticated", 403: "permission_denied", 404: "unimplemented", 429: "unavailable",
  502: "unavailable", 503: "unavailable", 504: "unavailable" };

export const connection = {
  /** The page belongs to the service that it calls, so targets do not count. */
  direct: false,
  /** Hears of a call that was refused for lack of credentials. */
  onRefused: () => {},
};

export class CallError extends Error {
  /** @param {string} code as Connect spells it: "not_found" @param {string} message */
  constructor(code, message) {
    super(message?.replace(GRPC_CONNECT, "cannot connect to $1:") || code.replaceAll("_", " "));
    this.code = code;
  }
}

/** @param {unknown} error @returns {string} "" if it is no error of a call */
export function codeOf(error) {
  return error instanceof CallError ? error.code : "";
}

/** @param {unknown} error @returns {string} */
export function reason(error) {
  return error instanceof Error ? error.message : String(error);
}

/** For `.catch()`: turns errors with these codes into `undefined`. @param {...string} codes */
export function unless(...codes) {
  return (/** @type {unknown} */ error) => {
    if (!codes.includes(codeOf(error))) throw error;
    return undefined;
  };
}

/** Keeps the digits of an integer that a double cannot hold.
 * @param {string} _key @param {unknown} value @param {{source?: string}} [context] @returns {unknown} */
function exact(_key, value, context) {
  return Number.isInteger(value) && !Number.isSafeInteger(value) ? context?.source ?? value : value;
}

/** @param {unknown} error @returns {never} */
function unreachable(error) {
  const name = error instanceof Error ? error.name : "";
  if (name === "TimeoutError") throw new CallError("deadline_exceeded", `no answer within ${TIMEOUT_MS / 1000} s`);
  if (name === "TypeError") throw new CallError("unavailable", `${location.host} does not answer`);
  throw error;
}

/** @param {string} target @param {string} method @param {Record<string, string>} more headers @param {BodyInit} body @param {AbortSignal} signal */
async function post(target, method, more, body, signal) {
  const token = sessionStorage.getItem("token");
  const headers = { ...more, "connect-protocol-version": "1", ...token ? { authorization: `Bearer ${token}` } : {} };
  const path = connection.direct || target === "" ? method : `call/${encodeURIComponent(target)}/${method}`;
  const answer = await fetch(path, { method: "POST", headers, body, signal }).catch(unreachable);
  if (answer.ok) return answer;
  if ([401, 403].includes(answer.status) && token === sessionStorage.getItem("token")) connection.onRefused();
  const text = await answer.text().catch(unreachable);
  const error = answer.headers.get("content-type")?.includes("json") ? JSON.parse(text) : { message: text.trim() };
  throw new CallError(error.code ?? CODES[answer.status] ?? "unknown", error.message);
}

/**
 * A unary call. It throws a CallError with the service's own words.
 * @param {string} target a registered name, a pid, "blueprint", or "" for the server of the page
 * @param {string} method @param {object} [request] @param {number} [deadlineMs]
 * @param {Record<string, string>} [more] headers @returns {Promise<any>}
 */
export async function call(target, method, request = {}, deadlineMs = 10000, more = {}) {
  const headers = { ...more, "content-type": "application/json", "connect-timeout-ms": String(deadlineMs) };
  const answer = await post(target, method, headers, JSON.stringify(request), AbortSignal.timeout(TIMEOUT_MS));
  return JSON.parse(await answer.text().catch(unreachable), exact);
}

/** @param {ReadableStream<Uint8Array>} body @returns {AsyncGenerator<{flags: number, text: string}>} */
async function* envelopes(body) {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let buffer = new Uint8Array(65536);
  let end = 0;
  for (let piece; (piece = (await reader.read().catch(unreachable)).value);) {
    if (end + piece.length > buffer.length) {
      const larger = new Uint8Array(2 * (end + piece.length));
      larger.set(buffer.subarray(0, end));
      buffer = larger;
    }
    buffer.set(piece, end);
    end += piece.length;
    let start = 0;
    for (let stop; end - start >= 5 && (stop = start + 5 + new DataView(buffer.buffer).getUint32(start + 1)) <= end; start = stop) {
      yield { flags: buffer[start], text: decoder.decode(buffer.subarray(start + 5, stop)) };
    }
    if (start > 0) buffer.copyWithin(0, start, end);
    end -= start;
  }
}

/**
 * The messages of a stream from the server. One that does not end by itself belongs in `View.watch`.
 * @param {string} target @param {string} method @param {object} request @param {AbortSignal} [signal]
 * @returns {AsyncGenerator<any>}
 */
export async function* stream(target, method, request, signal = AbortSignal.timeout(TIMEOUT_MS)) {
  const json = new TextEncoder().encode(JSON.stringify(request));
  const body = new Uint8Array(5 + json.length);
  new DataView(body.buffer).setUint32(1, json.length);
  body.set(json, 5);
  const answer = await post(target, method, { "content-type": "application/connect+json" }, body, signal);
  for await (const { flags, text } of answer.body ? envelopes(answer.body) : []) {
    const message = JSON.parse(text, exact);
    if (flags & 2 && message.error) throw new CallError(message.error.code ?? "unknown", message.error.message);
    if (flags & 2) return;
    yield message;
  }
  throw new CallError("unavailable", "the stream was cut off");
}
