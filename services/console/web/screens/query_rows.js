// The rows of a continuous query, kept up to date by its stream.
import { codeOf, reason } from "../rpc.js";
import { clip, h, input, liveness, notice, plural, state, table, time } from "../ui.js";

/** @typedef {import("../ui.js").Child} Child */
/** @typedef {Record<string, unknown>} Row */
/**
 * @typedef {{sequence?: string, more?: boolean, controlSignal?: {kind: string}, addedResults?: Row[], addedSignatures?: string[],
 *   deletedResults?: Row[], deletedSignatures?: string[], updatedResults?: {before: Row, after: Row, rowSignature: string}[]}} QueryEvent
 */
/**
 * @typedef {{rows?: Row[], signatures?: string[], complete?: boolean, events?: QueryEvent[], warnings?: string[],
 *   sequence?: string, clusterId?: string, columns?: string[]}} WatchResponse
 */
/** @typedef {{signature: string, row: Row, changes: number, changedAt: number, words?: string}} Entry */

const ROWS_SHOWN = 500;
const VALUE_SHOWN = 1000;
const CHANGES_SHOWN = 8;
const MARKED_MS = 1000;

/** @param {unknown} value @returns {string} */
const textOf = (value) => typeof value === "string" ? value : JSON.stringify(value) ?? "";

export class LiveRows {
  /** @param {import("../ui.js").View} view @param {"Watch" | "Try"} method @param {object} request */
  constructor(view, method, request) {
    /** @type {Map<string, Entry>} by signature */
    this.entries = new Map();
    /** @type {string[]} */
    this.columns = [];
    /** @type {string[]} */
    this.warnings = [];
    /** @type {{key: number, date: Date, before?: Row, after?: Row}[]} newest first */
    this.changes = [];
    this.changed = 0;
    this.find = "";
    /** The next message begins all rows again. Until then the old ones stay in view. */
    this.outdated = true;
    this.complete = false;
    /** @type {{afterSequence?: string, clusterId?: string} | undefined} where a new stream can go on */
    this.position = undefined;
    /** @type {import("../view.js").Watch} */
    this.watch = view.watch("drasi", `draft.queries.v1.ResultService/${method}`, () => {
      if (method === "Try" && this.watch.error) this.watch.stop(); // each try costs a new query
      if (method === "Try" || (this.watch.error && codeOf(this.watch.error) !== "unavailable")) this.position = undefined;
      this.outdated = !this.position;
      return { ...request, ...this.position };
    }, (message) => this.receive(message));
  }

  /** @param {WatchResponse} message */
  receive({ rows = [], signatures = [], complete, events = [], warnings, sequence, clusterId, columns = [] }) {
    if (this.outdated) {
      this.entries.clear();
      this.outdated = this.complete = false;
    }
    this.warnings = warnings ?? this.warnings;
    rows.forEach((row, i) => this.entries.set(signatures[i], { signature: signatures[i], row, changes: 0, changedAt: 0 }));
    if (complete) {
      this.complete = true;
      this.columns = columns;
      this.position = { afterSequence: sequence ?? "0", clusterId };
    }
    for (const event of events) this.apply(event);
  }

  /** @param {QueryEvent} event */
  apply({ sequence, more, controlSignal, addedResults, addedSignatures = [], deletedResults = [], deletedSignatures, updatedResults }) {
    if (controlSignal?.kind === "bootstrapStarted") this.entries.clear();
    deletedSignatures?.forEach((signature, i) => this.change(signature, deletedResults[i], undefined));
    updatedResults?.forEach(({ rowSignature, before, after }) => this.change(rowSignature, before, after));
    addedResults?.forEach((row, i) => this.change(addedSignatures[i], undefined, row));
    if (controlSignal?.kind === "deleted") this.position = undefined;
    if (this.position && !more) this.position.afterSequence = sequence;
  }

  /** @param {string} signature @param {Row | undefined} before @param {Row | undefined} after */
  change(signature, before, after) {
    const changes = (this.entries.get(signature)?.changes ?? 0) + 1;
    if (after) this.entries.set(signature, { signature, row: after, changes, changedAt: Date.now() });
    else this.entries.delete(signature);
    this.changes.unshift({ key: ++this.changed, date: new Date(), before, after });
    this.changes.length = Math.min(this.changes.length, CHANGES_SHOWN);
  }

  /** A Drasi that does not name the columns leaves them in the order of the alphabet. @param {Row | undefined} row */
  columnsOf(row) {
    return this.columns.length > 0 ? this.columns : Object.keys(row ?? {});
  }

  /** @returns {Entry[]} the first that have the text of `find` */
  shown() {
    const text = this.find.toLowerCase();
    const found = [];
    for (const entry of this.entries.values()) {
      if (text && !(entry.words ??= Object.values(entry.row).map(textOf).join("\n").toLowerCase()).includes(text)) continue;
      if (found.push(entry) === ROWS_SHOWN) break;
    }
    return found;
  }

  /** @returns {Child} */
  status() {
    const n = this.entries.size;
    const flow = this.watch.stopped.signal.aborted || this.watch.error ? state("idle", "stopped")
      : this.complete ? liveness(this.watch) : state("busy", "loading");
    return h("span.bar", {}, flow, h("span.counted", {}, plural(n, "row"), n > ROWS_SHOWN && `, ${ROWS_SHOWN} shown`));
  }

  /** @returns {Child} */
  finder() {
    return input("Find", this.find, (text) => this.find = text, { type: "search" });
  }

  /** @param {string} label @returns {Child} */
  describe(label) {
    const rows = this.shown();
    return [
      Boolean(this.watch.error) && notice("bad", reason(this.watch.error)),
      this.warnings.map((warning) => notice("warn", clip(warning, 1000))),
      table({
        label, rows, key: (entry) => entry.signature, pageRows: 25,
        empty: this.find ? "No row has this text." : this.complete ? "No row matches at the moment." : "No rows yet.",
        // Two names for one animation, so that it starts again at each change.
        rowClass: ({ changes, changedAt }) => Date.now() - changedAt < MARKED_MS && `changed${changes % 2}`,
        columns: this.columnsOf(rows[0]?.row).map((name) => /** @type {import("../ui.js").Column<Entry>} */ (
          [clip(name, 60), ({ row }) => clip(textOf(row[name]), VALUE_SHOWN)])),
      }),
    ];
  }

  /** @returns {Child} */
  describeChanges() {
    /** @param {Row | undefined} before @param {Row | undefined} after */
    const words = (before, after) => this.columnsOf(after ?? before).map((name) => {
      const [was, is] = [before, after].map((row) => row && clip(textOf(row[name]), 60));
      return `${clip(name, 60)}=${was !== undefined && is !== undefined && was !== is ? `${was} → ${is}` : is ?? was}`;
    }).join("  ");
    return table({
      label: "Changes", rows: this.changes, key: (change) => change.key, empty: "None since this screen was opened.",
      columns: [
        ["Change", ({ before, after }) => !before ? state("ok", "added") : after ? state("busy", "updated") : state("idle", "deleted"), "nowrap"],
        ["Row", ({ before, after }) => clip(words(before, after), 300), "wide mono"],
        ["Seen", (change) => time(change.date)],
      ],
    });
  }
}
