// One record: its versions, their differences, and the changes that a person can make.
import { HISTORY, KEY_VALUE } from "../platform.js";
import { call, codeOf, reason, unless } from "../rpc.js";
import { action, address, big, button, code, count, dctl, difference, empty, h, heading, input, link, loaded, notice, page, Pages,
  redraw, sameWithDctl, section, select, state, table, time } from "../ui.js";
import { BYTES, kindName, kindOptions, kindTitle, recordAddress, ROUTE, setCommand, TEXT, textOf, valueOf } from "./values.js";

/** @typedef {{revision: string, version?: string, time?: string, actor?: string}} Meta */
/** @typedef {{meta: Meta, value?: import("./values.js").Value, text: string}} Version without a value it is a deletion */
/** @typedef {{kind: string, key: string, newest: () => Version}} Subject */
/** @typedef {import("../ui.js").Action} Action */
/** @typedef {import("../ui.js").View} View */

const VERSIONS_PER_PAGE = 20;
const BURST_MS = 200; // changes within this time cause one load

/**
 * Loads the view again whenever a record changes.
 * @param {View} view @param {import("../view.js").Poll<{revision: string}>} poll tells up to which revision the view knows
 * @param {string} kind @param {string} [keyPrefix]
 */
export async function followChanges(view, poll, kind, keyPrefix) {
  let timer = 0;
  const start = () => poll.value ? String(big(poll.value.revision) + 1n) : "0";
  await poll.running;
  view.watch("blueprint", `${KEY_VALUE}/Watch`, () => ({ kind: { "@type": kind }, keyPrefix, startRevision: start() }), () => {
    timer ||= window.setTimeout(() => (timer = 0, view.refresh()), BURST_MS);
  });
}

const nameOf = (/** @type {Version} */ { meta, value }) => value ? `version ${count(meta.version)}` : "the deletion";
const expected = (/** @type {Version} */ { meta, value }) => value ? meta.revision : "0";

/** @param {"Set" | "Delete"} method @param {string} key @param {object} value @param {string} expectedRevision */
async function write(method, key, value, expectedRevision) {
  const { view } = page;
  try {
    const answer = await call("blueprint", `${KEY_VALUE}/${method}`, { key, value, expectedRevision });
    view?.set({ version: "", with: "" }); // shows the new version
    return answer;
  } catch (error) {
    if (codeOf(error) !== "aborted") throw error;
    throw new Error(`Nothing was changed: ${expectedRevision === "0" ? "the record exists" : "somebody else changed the record first"}.`, { cause: error });
  }
}

/** Within a dialog: what has become of the record since `base`. @param {Subject} subject @param {Version} base @param {() => void} [accept] */
function newer({ newest }, base, accept) {
  const { meta, value, text } = newest();
  return meta.revision !== base.meta.revision && h("div.newer.stack", {},
    notice("warn", h("strong", {}, `${meta.actor} has ${value ? "changed" : "deleted"} the record`), " at ", time(meta.time), ". ",
      accept && button("Replace that change too", accept, { class: "link" })),
    value && code(text, "The newer value"));
}

/** @param {string} kind @param {string} text @param {(text: string) => unknown} change */
function editor(kind, text, change) {
  return input(kind === TEXT ? "Value" : kind === BYTES ? "Value in base64" : "Value as JSON", text, change, { name: "Value", rows: 10 });
}

/** @param {string} kind @param {string} key @returns {Action} */
export function create(kind, key) {
  let text = kind === TEXT || kind === BYTES ? "" : "{}";
  return {
    title: `New record: ${kindTitle(kind)}`, verb: "Create",
    body: () => [input("Key", key, (typed) => key = typed, { required: true, autofocus: true }), editor(kind, text, (typed) => text = typed)],
    command: () => setCommand(kind, key, text, "0"),
    async run() {
      const stored = await write("Set", key, valueOf(kind, text), "0");
      location.hash = recordAddress(kind, stored.key);
      return `${stored.key} is created.`;
    },
  };
}

/**
 * Throws unless the text of a version has all its fields. Saving the text would remove the others.
 * @param {Subject} subject @param {Version} version
 */
async function checkWhole({ kind, key }, { meta, text }) {
  const stored = await call("blueprint", `${KEY_VALUE}/Get`, { key, value: { "@type": kind } }, undefined, { "draft-whole-json": "1" })
    .catch(unless("not_found")).catch((error) => {
      throw codeOf(error) !== "failed_precondition" ? error
        : new Error(`This record cannot be edited here: ${reason(error)}. Saving it as JSON would remove that data, also with dctl. ` +
          "Change it with a program that knows the whole type.", { cause: error });
    });
  if (stored?.meta.revision === meta.revision && textOf(stored.value) !== text) {
    throw new Error("The description of this type has changed since the record was loaded. Close this dialog and edit it again.");
  }
}

/** @param {Subject} subject @returns {Action} */
function edit(subject) {
  const { kind, key } = subject;
  let base = subject.newest();
  let typed = base.text;
  // A text area knows only LF.
  const crlf = typed.includes("\r\n") && !/(?<!\r)\n/.test(typed);
  const text = () => crlf ? typed.replace(/\r?\n/g, "\r\n") : typed;
  let warning = "";
  /** @type {Version | undefined} the last one that has passed the check */
  let whole;
  const check = (/** @type {Version} */ version) =>
    checkWhole(subject, version).then(() => (whole = version, warning = ""), (error) => warning = reason(error)).then(redraw);
  let early = check(base);
  return {
    title: `Edit ${key}`, verb: "Save",
    body: () => [warning && notice("warn", warning), editor(kind, typed, (value) => typed = value),
      newer(subject, base, () => early = check(base = subject.newest())), text() !== base.text && difference(base.text, text())],
    command: () => whole === base || !kindOptions(kind).type ? setCommand(kind, key, text(), expected(base)) : "",
    async run() {
      const [from, value] = [base, valueOf(kind, text())];
      await early;
      warning = "";
      await checkWhole(subject, from);
      return `${key} is at version ${count((await write("Set", key, value, expected(from))).meta.version)}.`;
    },
  };
}

/**
 * The value of a version as it is stored. Its JSON lacks the fields that no running service describes.
 * @param {Subject} subject @param {Version} version @returns {Promise<object>}
 */
async function storedValue({ kind, key }, { meta, value = {} }) {
  if (/(^|\/)google\.protobuf\./.test(kind)) return value; // these always come as JSON
  let pageToken = "";
  do {
    /** @type {{versions?: Version[], nextPageToken?: string}} */
    const answer = await call("blueprint", `${HISTORY}/Versions`, { kind, key, limit: VERSIONS_PER_PAGE, pageToken }, undefined, { "draft-any-as-bytes": "1" });
    const found = answer.versions?.find((version) => version.meta.revision === meta.revision)?.value;
    if (found) return { "@type": kind, "@bytes": found.value };
    pageToken = answer.nextPageToken ?? "";
  } while (pageToken);
  throw new Error("Nothing was changed: this version is no longer kept.");
}

/** @param {Subject} subject @param {Version} older @returns {Action} */
function restore(subject, older) {
  const { kind, key } = subject;
  const base = subject.newest();
  const options = kindOptions(kind);
  return {
    title: `Set ${key} to ${nameOf(older)} again`, verb: "Restore",
    body: () => [h("p", {}, "The older value is stored as a new version."), difference(base.text, older.text), newer(subject, base)],
    command: `${dctl("kv get", [key], { ...options, at: older.meta.revision, raw: true })} | ` +
      dctl("kv set", [key, "-"], { ...options, raw: Boolean(options.type), expect: expected(base) }),
    run: async () => write("Set", key, await storedValue(subject, older), expected(base)).then(() => `${key} has the value of ${nameOf(older)} again.`),
  };
}

/** @param {Subject} subject @returns {Action} */
function remove(subject) {
  const { kind, key } = subject;
  const base = subject.newest();
  return {
    title: `Delete ${key}`, verb: "Delete", name: key,
    body: () => [h("p", {}, "It can be restored while its history is kept."), newer(subject, base)],
    command: dctl("kv del", [key], { ...kindOptions(kind), expect: expected(base) }),
    run: () => write("Delete", key, { "@type": kind }, expected(base)).then(() => `${key} is deleted.`),
  };
}

/** @param {View} view @param {Subject} subject @param {Version[]} versions @param {Version} chosen */
function versionCards(view, subject, versions, chosen) {
  const other = versions.find(({ meta }) => meta.revision === view.query.with) ?? versions[versions.indexOf(chosen) + 1];
  const [before, after] = other && big(other.meta.revision) > big(chosen.meta.revision) ? [chosen, other] : [other, chosen];
  const isNewest = chosen.meta.revision === subject.newest().meta.revision;
  const choices = versions.filter((version) => version !== chosen)
    .map((version) => /** @type {[string, string]} */ ([version.meta.revision, `${nameOf(version)}, revision ${count(version.meta.revision)}`]));
  return h("div.stack", {},
    section("Value", { note: `${nameOf(chosen)}${isNewest && chosen.value ? ", the current one" : ""}`,
      actions: !isNewest && chosen.value && action("Restore this version", () => restore(subject, chosen)) },
    !chosen.value ? empty("The record was deleted.") : chosen.text === "" ? empty("The value is empty.") : code(chosen.text, "Value")),
    choices.length > 0 && section("Difference", { note: before && `from ${nameOf(before)} to ${nameOf(after)}`,
      actions: select("Compare with", other?.meta.revision ?? "", [...other ? [] : [""], ...choices], (revision) => view.set({ with: revision })) },
    before ? difference(before.text, after.text) : empty("No older version is on this page.")));
}

/** @param {View} view @param {string} kind @param {string} key */
export function openRecord(view, kind, key) {
  const pages = new Pages(view);
  /** @param {string} pageToken @param {number} limit @returns {Promise<{versions: Version[], next?: string}>} */
  async function read(pageToken, limit) {
    const { versions = [], nextPageToken } = await call("blueprint", `${HISTORY}/Versions`, { kind, key, limit, pageToken });
    return { versions: versions.map((/** @type {Version} */ version) => ({ ...version, text: textOf(version.value) })), next: nextPageToken };
  }
  const poll = view.poll(async () => {
    const { revision = "0" } = await call("blueprint", `${HISTORY}/Kinds`);
    const first = await read("", VERSIONS_PER_PAGE);
    return { revision, recent: first.versions, ...pages.token ? await read(pages.token, VERSIONS_PER_PAGE) : first };
  }, 10000);
  const subject = { kind, key, newest: () => /** @type {Version} */ (poll.value?.recent[0]) };
  function actions() {
    const [newest, previous] = poll.value?.recent ?? [];
    return newest && [
      previous?.value && action(newest.value ? "Undo" : "Bring back", () => restore(subject, previous), { class: !newest.value && "primary" }),
      newest.value && [action("Delete", () => remove(subject)), action("Edit", () => edit(subject), { class: "primary" })]];
  }
  followChanges(view, poll, kind, key);
  return () => [
    heading(key, { above: [["Key-value", "#/records"], [kindTitle(kind), address(["records", kindName(kind)])]], actions: actions(),
      beside: poll.value && !subject.newest().value && state("idle", "deleted") }),
    kind === ROUTE && notice("busy", "Fuse checks a route only if it is changed under ", link(address(["routes", key]), "Routes"), "."),
    loaded(poll, ({ versions, next }) => {
      const chosen = versions.find(({ meta }) => meta.revision === view.query.version) ?? versions[0];
      return [view.query.version && view.query.version !== chosen.meta.revision && notice("warn", `Revision ${view.query.version} is not on this page of the history.`),
        h("div.columns.record", {}, versionCards(view, subject, versions, chosen), section("History", {}, table({
          label: "History", rows: versions, key: ({ meta }) => meta.revision, rowClass: (version) => version === chosen && "chosen",
          columns: [
            ["Version", ({ meta, value }) => button(value ? `version ${count(meta.version)}` : "deleted", () => view.set({ version: meta.revision, with: "" }),
              { class: "link", "aria-current": meta === chosen.meta }), "nowrap"],
            ["By", ({ meta }) => meta.actor], ["Revision", ({ meta }) => count(meta.revision), "soft number"],
            ["Time", ({ meta }) => time(meta.time), "soft number"]],
        }), pages.bar(next)))];
    }),
    sameWithDctl(dctl("kv history", [key], kindOptions(kind)))];
}
