// The events of one stream: live, at a rate that a person can follow, or page by page from some place.
import { codeOf, reason } from "../rpc.js";
import { big, button, choices, clip, count, dctl, empty, h, input, liveness, loaded, notice, Pages, plural, redraw, sameWithDctl,
  section, table, time } from "../ui.js";
import { catalyst, eventButton } from "./catalyst.js";
import { attributeOf, dataOf, placeOf, PLACES } from "./event_text.js";

/** @typedef {import("../ui.js").Child} Child */
/** @typedef {import("../ui.js").View} View */
/** @typedef {import("./event_text.js").Delivery} Delivery */
/** @typedef {{fromSequence?: string, toSequence?: string}} Gap */
/** @typedef {{deliveries?: Delivery[], nextSequence?: string, epoch?: string, gap?: Gap, leftOut?: string}} Batch */
/** @typedef {{key: number | string, delivery?: Delivery, text: string}} Line an event with the start of its data, or a remark */

const PER_SECOND = 20;
const LIVE_LINES = 50;
const PAGE_EVENTS = 50;
const DATA_SHOWN = 160;
const TYPING_PAUSE_MS = 300;

/** @param {View} view */
const filtersOf = (view) => view.query.filter?.trim() ? [{ sql: view.query.filter }] : [];

/** @param {Delivery} delivery @returns {string} */
const previewOf = (delivery) => clip(dataOf(delivery.event, DATA_SHOWN + 1), DATA_SHOWN);

/** @param {Gap} gap @returns {string} */
function gapText({ fromSequence, toSequence }) {
  return big(toSequence) > big(fromSequence) ? `Events ${fromSequence} to ${big(toSequence) - 1n} are no longer kept.`
    : `The stream goes on at sequence ${toSequence}, not at ${fromSequence}.`;
}

/** @param {Line[]} lines @param {Child} nothing */
function eventTable(lines, nothing) {
  return table({
    label: "Events", rows: lines, key: (line) => line.key, empty: nothing, rowClass: (line) => !line.delivery && "remark",
    columns: [
      ["Sequence", ({ delivery }) => delivery && eventButton(delivery, "Event"), "nowrap"],
      ["Time", ({ delivery }) => delivery && time(delivery.timeNs, true)],
      ["Type", ({ delivery }) => clip(delivery?.event?.type ?? "", 60), "brief"],
      ["Source", ({ delivery }) => clip(delivery?.event?.source ?? "", 60), "brief soft"],
      ["Subject", ({ delivery }) => clip(attributeOf(delivery?.event, "subject"), 60), "brief"],
      ["Data", (line) => h("div.few", {}, line.text), "wide mono"],
    ],
  });
}

/** The newest lines of a Tail, and where it stands. */
class Tail {
  /** @param {View} view @param {string} stream @param {bigint} last the newest sequence of the stream */
  constructor(view, stream, last) {
    this.view = view;
    this.request = { stream, filters: filtersOf(view), perSecond: PER_SECOND };
    /** @type {object} */
    this.start = last > PER_SECOND ? { sequence: String(last - BigInt(PER_SECOND) + 1n) } : { earliest: true };
    /** @type {Line[]} newest first */
    this.lines = [];
    this.made = 0;
    this.begun = false;
    this.received = 0;
    this.leftOut = 0n;
    /** @type {{second: number, n: bigint, line: Line} | undefined} */
    this.remark = undefined;
    this.watch = this.follow();
  }

  /** @returns {import("../view.js").Watch} */
  follow() {
    return this.watch = this.view.watch("catalyst", "draft.events.v1.EventService/Tail",
      () => ({ ...this.request, start: this.start }), (batch) => this.receive(batch));
  }

  /** @param {string} text @param {Delivery} [delivery] */
  add(text, delivery) {
    const line = { key: ++this.made, text, delivery };
    this.lines.unshift(line);
    this.lines.length = Math.min(this.lines.length, LIVE_LINES);
    return line;
  }

  /** @param {Batch} batch */
  receive({ deliveries = [], nextSequence, epoch, gap, leftOut }) {
    if (gap && this.begun) this.add(gapText(gap));
    for (const delivery of deliveries) this.add(previewOf(delivery), delivery);
    if (leftOut) {
      const second = Math.floor(Date.now() / 1000);
      if (this.remark?.second !== second) this.remark = { second, n: 0n, line: this.add("") };
      this.remark.n += big(leftOut);
      this.remark.line.text = `… ${count(this.remark.n)} more matched`;
    }
    this.begun = true;
    this.received += deliveries.length;
    this.leftOut += big(leftOut);
    this.start = { sequence: nextSequence, epoch };
  }

  get paused() {
    return this.watch.stopped.signal.aborted;
  }

  /** @returns {Child} */
  describe() {
    if (codeOf(this.watch.error) === "invalid_argument") return notice("bad", reason(this.watch.error));
    return eventTable(this.lines, this.request.filters.length > 0 ? "Waiting for an event that matches." : "Waiting for events.");
  }

  /** @returns {Child} */
  status() {
    return codeOf(this.watch.error) !== "invalid_argument" && h("span.bar", {}, liveness(this.watch),
      h("span.counted", {}, `${plural(this.received, "event")} received`, this.leftOut > 0n && `, ${count(this.leftOut)} left out`));
  }
}

/** @param {View} view @param {string} stream @param {Pages} pages */
async function readPage(view, stream, pages) {
  const place = placeOf(view.query.from ?? "");
  if (!place) return { problem: `Start at ${PLACES}.` };
  try {
    /** @type {Batch} */
    const batch = await catalyst("EventService/Read",
      { stream, filters: filtersOf(view), limit: PAGE_EVENTS, start: pages.token ? JSON.parse(pages.token) : place.start });
    return { batch, lines: (batch.deliveries ?? []).map((delivery) => ({ key: delivery.sequence, delivery, text: previewOf(delivery) })) };
  } catch (error) {
    if (codeOf(error) !== "invalid_argument") throw error;
    return { problem: reason(error) };
  }
}

/**
 * @param {View} view @param {string} stream @param {import("../view.js").Poll<import("./catalyst.js").Stream>} about
 * @returns {() => Child}
 */
export function openEvents(view, stream, about) {
  const pages = new Pages(view);
  const isLive = () => view.query.show !== "stored";
  const stored = view.poll(async () => isLive() ? undefined : readPage(view, stream, pages), 0);
  /** @type {Tail | undefined} */
  let tail;
  let timer = 0;
  function restart() {
    view.watching?.stop();
    tail = isLive() ? new Tail(view, stream, big(about.value?.lastSequence)) : undefined;
    redraw();
  }
  function change(/** @type {import("../view.js").Query} */ query, pauseMs = TYPING_PAUSE_MS) {
    pages.go();
    view.set(query);
    clearTimeout(timer);
    timer = window.setTimeout(restart, pauseMs);
  }
  about.refresh().then(restart);

  /** @param {Awaited<ReturnType<typeof readPage>> | undefined} page @returns {Child} */
  function describePage(page) {
    if (!page?.batch) return page ? notice("bad", page.problem) : empty("Loading…");
    const { gap, nextSequence: sequence, epoch } = page.batch;
    const more = big(sequence) <= big(about.value?.lastSequence);
    return [gap && notice("warn", gapText(gap)), eventTable(page.lines, more ? "Nothing matches on this page." : "No events from here on."),
      pages.bar(more ? JSON.stringify({ sequence, epoch }) : "")];
  }

  return () => {
    const { filter = "", from = "" } = view.query;
    const live = isLive() ? tail : undefined;
    return [section("Events", {
      note: live?.status(),
      actions: choices("Which events", isLive() ? "" : "stored", [["", "Live"], ["stored", "Stored"]],
        (show) => change({ show, from: show && (from || "earliest") }, 0)),
    },
    h("div.bar", {},
      input("Filter", filter, (text) => change({ filter: text }), { class: "wide sql", placeholder: "type LIKE 'order.%' AND subject = 'eu'" }),
      isLive() ? button(live?.paused ? "Resume" : "Pause", () => live?.paused ? live.follow() : live?.watch.stop())
        : input("From", from, (text) => change({ from: text }), { placeholder: "10m", title: PLACES })),
    isLive() ? live?.describe() : loaded(stored, describePage)),
    sameWithDctl(isLive() ? dctl("events tail", [stream], { sql: filter, "per-second": PER_SECOND })
      : dctl("events consume", [stream], { sql: filter, from: placeOf(from)?.word, "until-end": true }))];
  };
}
