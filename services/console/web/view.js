// What a screen has while it is open: its address, its polls and its one stream. A hidden tab makes no calls.
import { redraw } from "./dom.js";
import { codeOf, stream } from "./rpc.js";

/** A browser opens six connections to an origin, for all tabs together. Streams may take this many. */
const STREAM_SLOTS = 3;
const STREAM_TURN_MS = 2000;
const RETRY_MS = 1000;
/** Trying again does not help with these. */
const FINAL = ["invalid_argument", "unimplemented"];

/** @typedef {Record<string, string | number | boolean | undefined>} Query */

/** The address of a screen. Empty parameters are left out. @param {string[]} path @param {Query} [query] */
export function address(path, query = {}) {
  const search = new URLSearchParams(Object.entries(query).filter(([, value]) => value).map(([name, value]) => [name, String(value)]));
  return `#/${path.map(encodeURIComponent).join("/")}${String(search) && `?${search}`}`;
}

/** @param {string} hash @returns {{path: string[], query: Record<string, string>}} */
export function parseAddress(hash) {
  const [path, ...search] = hash.replace(/^#\/?/, "").split("?");
  const decode = (/** @type {string} */ part) => new URLSearchParams(`p=${part.replace(/[+&]/g, encodeURIComponent)}`).get("p") ?? "";
  return { path: path.split("/").filter(Boolean).map(decode), query: Object.fromEntries(new URLSearchParams(search.join("?"))) };
}

/** @param {number} ms @param {AbortSignal} signal @returns {Promise<void>} */
function pause(ms, signal) {
  return new Promise((resolve) => {
    const timer = setTimeout(end, signal.aborted ? 0 : ms);
    function end() {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    }
    signal.addEventListener("abort", end);
  });
}

/** The latest answer to a question that is asked again and again, never twice at once. @template T */
export class Poll {
  /** @param {() => Promise<T>} load @param {number} everyMs 0 = only on `refresh` @param {AbortSignal} [signal] ends it */
  constructor(load, everyMs, signal) {
    /** @type {T | undefined} of the last load that succeeded */
    this.value = undefined;
    /** @type {unknown} of the last load */
    this.error = undefined;
    this.loadedAt = 0;
    this.load = load;
    this.everyMs = everyMs;
    this.signal = signal;
    this.timer = 0;
    this.again = false;
    /** @type {Promise<void> | undefined} */
    this.running = undefined;
    document.addEventListener("visibilitychange", () => document.hidden || this.refresh(), { signal });
    this.refresh();
  }

  /** Loads now, or once more after the load under way. @returns {Promise<void>} */
  refresh() {
    this.again = true;
    return this.running ??= Promise.resolve().then(() => this.run());
  }

  /** Drops the value, which no longer answers the question. */
  forget() {
    this.value = this.error = undefined;
    this.loadedAt = 0;
  }

  async run() {
    clearTimeout(this.timer);
    while (this.again && !this.signal?.aborted) {
      this.again = false;
      try {
        this.value = await this.load();
        this.error = undefined;
        this.loadedAt = Date.now();
      } catch (error) {
        this.error = error;
      }
      redraw();
    }
    this.running = undefined;
    const ms = this.everyMs || (this.error ? 2 * RETRY_MS : 0);
    if (ms > 0 && !this.signal?.aborted) this.timer = window.setTimeout(() => document.hidden || this.refresh(), ms);
  }
}

/**
 * Runs `use` while this tab holds one of the slots for streams. Visible tabs take turns if there are more.
 * @param {AbortController} turn is aborted when the turn is over @param {() => Promise<void>} use
 */
async function withSlot(turn, use) {
  if (!navigator.locks) return use(); // plain HTTP from another machine
  const slots = Array.from({ length: STREAM_SLOTS }, (_, n) => `stream ${n}`);
  const { held = [], pending = [] } = await navigator.locks.query();
  const demand = (/** @type {string} */ slot) => [...held, ...pending].filter((lock) => lock.name === slot).length;
  const [slot] = slots.sort((a, b) => demand(a) - demand(b));
  return navigator.locks.request(slot, { signal: turn.signal }, async () => {
    const timer = setInterval(async () => {
      if ((await navigator.locks.query()).pending?.some((lock) => lock.name === slot)) turn.abort();
    }, STREAM_TURN_MS);
    await use().finally(() => clearInterval(timer));
  });
}

/** A stream that is opened again after an error, after its end, and when its tab is shown again. */
export class Watch {
  /**
   * @param {string} target @param {string} method
   * @param {() => object} request is asked at each opening, so that it can name where to go on
   * @param {(message: any) => void} receive
   */
  constructor(target, method, request, receive) {
    /** @type {unknown} why the stream is not open */
    this.error = undefined;
    this.stopped = new AbortController();
    this.turn = new AbortController();
    document.addEventListener("visibilitychange", () => this.turn.abort(), { signal: this.stopped.signal });
    this.run(async (signal) => {
      // A quiet stream gives no sign that it is open again.
      const quiet = setTimeout(() => this.report(undefined), RETRY_MS);
      try {
        for await (const message of stream(target, method, request(), signal)) {
          if (signal.aborted) break;
          receive(message);
          this.report(undefined);
        }
      } finally {
        clearTimeout(quiet);
      }
    });
  }

  /** @param {unknown} error */
  report(error) {
    this.error = error;
    redraw();
  }

  /** @param {(signal: AbortSignal) => Promise<void>} read */
  async run(read) {
    await undefined; // `request` may use what the caller of the constructor sets next
    while (!this.stopped.signal.aborted) {
      const turn = this.turn = new AbortController();
      if (!document.hidden) {
        await withSlot(turn, () => read(turn.signal)).catch((error) => turn.signal.aborted || this.report(error));
      }
      if (FINAL.includes(codeOf(this.error))) return;
      await pause(document.hidden ? 60000 : RETRY_MS, turn.signal);
      turn.abort();
    }
  }

  stop() {
    this.stopped.abort();
    this.turn.abort();
  }
}

export class View {
  /** @param {string} screen its name @param {string[]} path after that name @param {Record<string, string>} query */
  constructor(screen, path, query) {
    this.screen = screen;
    this.path = path;
    this.query = query;
    this.hash = location.hash;
    this.closed = new AbortController();
    /** @type {Poll<any>[]} */
    this.polls = [];
    /** @type {Watch | undefined} */
    this.watching = undefined;
  }

  /** @template T @param {() => Promise<T>} load @param {number} [everyMs] 0 = only on `refresh` @returns {Poll<T>} */
  poll(load, everyMs = 2000) {
    const poll = new Poll(load, everyMs, this.closed.signal);
    this.polls.push(poll);
    return poll;
  }

  /** Opens the view's one stream, in place of the one before. @param {ConstructorParameters<typeof Watch>} parameters */
  watch(...parameters) {
    this.watching?.stop();
    this.watching = new Watch(...parameters);
    if (this.closed.signal.aborted) this.watching.stop();
    return this.watching;
  }

  refresh() {
    return Promise.all(this.polls.map((poll) => poll.refresh()));
  }

  /** This address with other parameters. @param {Query} query */
  with(query) {
    return address([this.screen, ...this.path], { ...this.query, ...query });
  }

  /**
   * Changes parameters in the address bar, unless the user has left. A timer can run between a new address
   * and the event that closes the view, and must not take the user back.
   * @param {Query} query @returns {boolean} whether it did
   */
  replaceAddress(query) {
    if (this.closed.signal.aborted || location.hash !== this.hash) return false;
    history.replaceState(null, "", this.with(query));
    this.hash = location.hash;
    return true;
  }

  /** Changes parameters of the address and loads again. The view stays open. @param {Query} query */
  set(query) {
    if (!this.replaceAddress(query)) return;
    this.query = parseAddress(this.hash).query;
    this.refresh();
    redraw();
  }

  close() {
    this.closed.abort();
    this.watching?.stop();
  }
}
