// Queries: Drasi's resources, the live rows of one query, and an editor. Drasi's own page is this screen.
import { reason } from "../rpc.js";
import { address, button, clip, code, command, count, dctl, h, heading, input, link, loaded, notice, page, redraw, sameWithDctl, section,
  state, table, tabs } from "../ui.js";
import { LiveRows } from "./query_rows.js";
import { callAsOperator } from "./rights.js";

/** @typedef {import("../ui.js").Child} Child */
/** @typedef {import("../ui.js").View} View */
/** @typedef {{name: string, kind?: string, query?: string, queries?: object} & Record<string, unknown>} Spec */
/** @typedef {{state?: string, error?: string, warnings?: string[], rows?: string, behindEvents?: string, changes?: string}} Status */
/** @typedef {{spec: Spec, status: Status}} Resource */

/** @type {Record<string, import("../ui.js").Tone>} */
const STATES = { Running: "ok", Starting: "busy", Bootstrapping: "busy", Failing: "bad", TerminalError: "bad" };

/** What is in the editor stays while other screens are open. */
const editor = { text: "", options: "", file: "" };

/** @param {string} method "ResourceService/List" @param {object} request */
const drasi = (method, request) => callAsOperator("drasi", `draft.queries.v1.${method}`, request);

/** @param {string} kind @returns {Promise<Resource[]>} */
async function list(kind) {
  /** @type {{resources?: {status?: Status, source?: Spec, continuousQuery?: Spec, reaction?: Spec}[]}} */
  const { resources = [] } = await drasi("ResourceService/List", { kind });
  return resources.map(({ status = {}, ...spec }) => ({ spec: Object.values(spec)[0], status }));
}

/** @param {Resource} resource */
const stateOf = ({ status: { state: word = "" } }) => state(STATES[word] ?? "idle", word);

/** @param {Resource} resource */
const nameOf = ({ spec }) => spec.name;

/** @param {string} current */
const top = (current) => [heading("Queries", { note: "Results that Drasi keeps up to date while their sources change." }),
  tabs(current, [["", "Results", "#/queries"], ["try", "Try a query", address(["queries"], { tab: "try" })],
    ["apply", "Apply resources", address(["queries"], { tab: "apply" })]])];

/** Whether the warning of a query follows from the failure of `source`. @param {string} warning @param {Resource} source */
const followsFrom = (warning, source) => Boolean(source.status.error) &&
  [" is failing", ", so rows are late"].some((words) => warning.includes(`source '${nameOf(source)}'${words}`));

/**
 * One banner for each cause: that of a failing source names the queries that it holds up.
 * @param {{queries: Resource[], sources: Resource[], reactions: Resource[]}} all @returns {Child}
 */
function problemsOf({ queries, sources, reactions }) {
  const resources = [...sources, ...queries, ...reactions];
  const about = (/** @type {Resource} */ resource, /** @type {string} */ text) => [h("strong", {}, nameOf(resource)), ": ", clip(text, 1000)];
  function describeEffects(/** @type {Resource} */ source) {
    const names = queries.filter(({ status }) => status.warnings?.some((warning) => followsFrom(warning, source))).map(nameOf);
    return names.length > 0 && h("div", {}, `Rows may be stale or late in: ${clip(names.join(", "), 1000)}`);
  }
  return h("div.stack.problems", {},
    resources.map((resource) => resource.status.error &&
      notice("bad", about(resource, resource.status.error), sources.includes(resource) && describeEffects(resource))),
    resources.map((resource) => resource.status.warnings?.map((warning) =>
      !sources.some((source) => followsFrom(warning, source)) && notice("warn", about(resource, warning)))));
}

/** @param {Resource[]} sources @param {Resource[]} reactions @returns {Child} */
function connectorCards(sources, reactions) {
  return h("div.columns", {},
    section("Sources", {}, table({
      label: "Sources", rows: sources, key: nameOf, pageRows: 20,
      columns: [["Source", nameOf], ["Kind", ({ spec }) => spec.kind], ["State", stateOf], ["Changes", ({ status }) => count(status.changes), "number"]],
    })),
    section("Reactions", {}, table({
      label: "Reactions", rows: reactions, key: nameOf, pageRows: 20,
      columns: [["Reaction", nameOf], ["Kind", ({ spec }) => spec.kind], ["State", stateOf],
        ["Queries", ({ spec }) => clip(Object.keys(spec.queries ?? {}).join(", "), 300)],
        ["Events behind", ({ status }) => count(status.behindEvents), "number"]],
    })));
}

/** @param {Spec} spec */
function copyToEditor({ query = "", queryLanguage, sources }) {
  editor.text = query;
  editor.options = JSON.stringify({ queryLanguage, sources }, null, 1).replace(/\n */g, " ");
  location.hash = address(["queries"], { tab: "try" });
}

/** Shows the query that the address names, else the first. @param {View} view */
function openResults(view) {
  /** @type {{name: string, rows: LiveRows} | undefined} */
  let chosen;
  function choose(/** @type {string | undefined} */ name) {
    if (name === chosen?.name) return;
    chosen?.rows.watch.stop();
    chosen = name === undefined ? undefined : { name, rows: new LiveRows(view, "Watch", { query: name }) };
  }
  choose(view.path[0]); // a token may allow the rows of a query and no list
  const poll = view.poll(async () => {
    const [queries, sources, reactions] = await Promise.all(["ContinuousQuery", "Source", "Reaction"].map(list));
    choose(view.path[0] ?? (queries.find((query) => nameOf(query) === chosen?.name) ?? queries[0])?.spec.name);
    return { queries, sources, reactions };
  }, 1000);
  function describeChosen(/** @type {NonNullable<typeof chosen>} */ { name, rows }) {
    const spec = poll.value?.queries.find((query) => nameOf(query) === name)?.spec;
    return [
      section(`Rows of ${clip(name, 128)}`, { note: rows.status(), actions: [rows.finder(), spec && button("Copy to the editor", () => copyToEditor(spec))] },
        spec && code(spec.query ?? "", "Text of the query"), rows.describe("Rows of the query")),
      section("Latest changes", {}, rows.describeChanges()),
    ];
  }
  return () => [
    top(""),
    poll.value && problemsOf(poll.value),
    section("All queries", {}, loaded(poll, ({ queries }) => table({
      label: "Queries", rows: queries, key: nameOf, pageRows: 10, rowClass: (query) => nameOf(query) === chosen?.name && "chosen",
      empty: ["No query yet.", command("dctl queries apply -f FILE")],
      columns: [
        ["Query", ({ spec }) => link(address(["queries", spec.name]), spec.name)],
        ["State", stateOf],
        ["Rows", ({ status }) => count(status.rows), "number"],
        ["Text", ({ spec }) => clip(spec.query ?? "", 120), "wide mono soft"],
      ],
    }))),
    chosen && describeChosen(chosen),
    poll.value && connectorCards(poll.value.sources, poll.value.reactions),
    sameWithDctl(chosen ? dctl("queries watch", [chosen.name]) : "dctl queries list"),
  ];
}

/** @returns {{query: string, queryLanguage?: string, sources?: {subscriptions?: {id: string}[]}}} */
function typedSpec() {
  try {
    return { ...JSON.parse(editor.options.trim() || "{}"), query: editor.text };
  } catch (error) {
    throw new Error(`Sources, joins and language: ${reason(error)}`, { cause: error });
  }
}

/** @param {string} text */
const refusal = (text) => h("div.notice.bad.verbatim", { role: "alert" }, h("span.sign", { "aria-hidden": true }), h("div", {}, text));

/** @param {View} view */
function openEditor(view) {
  /** @type {{problem?: string, plan?: string, warnings?: string[], rows?: LiveRows, command?: string}} */
  let result = {};
  let started = 0;
  let more = editor.options !== "";
  async function run(/** @type {boolean} */ live) {
    const mine = ++started;
    view.watching?.stop();
    try {
      const spec = typedSpec();
      // As a file, because Drasi then names a misspelt field. In a message it would be skipped.
      const file = { name: "editor", text: JSON.stringify({ kind: "ContinuousQuery", name: "try", spec }) };
      const { plan, warnings } = await drasi("ResultService/Explain", { file });
      const options = { source: spec.sources?.subscriptions?.map(({ id }) => id), gql: spec.queryLanguage === "GQL" };
      if (mine !== started) return;
      result = { plan, warnings, command: dctl(live ? "queries try" : "queries explain", [spec.query], options),
        rows: live ? new LiveRows(view, "Try", { query: spec }) : undefined };
    } catch (error) {
      if (mine === started) result = { problem: reason(error).replace(/^editor: /, "") };
    }
    redraw();
  }
  function onsubmit(/** @type {Event} */ event) {
    event.preventDefault();
    run(!page.viewer);
  }
  function onkeydown(/** @type {KeyboardEvent} */ event) {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) /** @type {HTMLFormElement} */ (event.currentTarget).requestSubmit();
  }
  function stop() {
    started++;
    view.watching?.stop();
  }
  return () => [
    top("try"),
    section("Editor", { note: page.viewer ? "A viewer can see the plan of a query, but not run it."
      : "The query runs on live data and leaves nothing behind. Ctrl+Enter starts it." },
    h("form.body.editor", { onsubmit, onkeydown },
      input("Query", editor.text, (text) => editor.text = text, { id: "text", rows: 5, required: true, placeholder: "MATCH (p:Process) RETURN p.name" }),
      more && input("Sources, joins and language, as JSON. Empty: all sources, no joins, Cypher.", editor.options,
        (text) => editor.options = text, { name: "options", rows: 3 }),
      h("div.bar", {},
        !page.viewer && [h("button.primary", { id: "try" }, "Try"), button("Stop", stop, { id: "stop" })],
        button("Show the plan", () => run(false)),
        button("Sources, joins and language", () => more = !more, { class: "quiet", "aria-expanded": more }))),
    result.problem && refusal(result.problem)),
    result.rows && section("Rows", { note: result.rows.status(), actions: result.rows.finder() }, result.rows.describe("Rows of the tried query")),
    result.plan && section("Plan", {}, !result.rows && result.warnings?.map((warning) => notice("warn", clip(warning, 1000))), code(result.plan, "Plan")),
    result.command && sameWithDctl(result.command),
  ];
}

function openApply() {
  let problem = "";
  async function onsubmit(/** @type {Event} */ event) {
    event.preventDefault();
    try {
      await drasi("ResourceService/Apply", { file: { name: "editor", text: editor.file } });
      editor.file = "";
      location.hash = address(["queries"]);
    } catch (error) {
      problem = reason(error);
      redraw();
    }
  }
  return () => [
    top("apply"),
    section("Resources", { note: page.viewer ? "A viewer cannot apply resources."
      : "Sources, queries and reactions in YAML. All of them are applied, or none." },
    !page.viewer && h("form.body.editor", { onsubmit },
      input("File", editor.file, (text) => editor.file = text,
        { rows: 12, required: true, placeholder: "kind: Source\nname: rooms\nspec: {kind: Push}" }),
      h("div.bar", {}, h("button.primary", { id: "apply" }, "Apply"))),
    problem !== "" && refusal(problem)),
    sameWithDctl("dctl queries apply -f FILE"),
  ];
}

/** @type {import("../ui.js").Screen} */
export const queries = {
  name: "queries",
  title: "Queries",
  key: "q",
  service: "drasi",
  open: (view) => view.query.tab === "try" ? openEditor(view) : view.query.tab === "apply" ? openApply() : openResults(view),
  search: async () => (await list("ContinuousQuery")).map(({ spec }) => ({ title: spec.name, note: "query", address: address(["queries", spec.name]) })),
};
