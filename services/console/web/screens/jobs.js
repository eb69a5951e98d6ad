// Jobs: Draco's dead letters, catalog, executions and agents. Draco's own page is this screen.
import { action, address, age, button, clip, code, command, count, dctl, facts, h, heading, input, link, loaded, NONE, notice, Pages,
  sameWithDctl, section, select, state, table, tabs, time } from "../ui.js";
import { callAsOperator } from "./rights.js";

/** @typedef {import("../ui.js").Child} Child */
/** @typedef {import("../ui.js").View} View */
/**
 * @typedef {{id: string, name: string, owner?: string, category?: string, publisherName?: string, description?: string,
 *   isActive?: boolean, tags?: string[], versions?: {id: string, version: string, isActive?: boolean, releaseNotes?: string,
 *   profiles?: {name: string, executionModel: string}[]}[]}} Extension
 */
/**
 * @typedef {{executionId: string, extensionId: string, status: string, statusMessage?: string, percentComplete?: number,
 *   attempt?: number, dead?: boolean, lastUpdatedUtc: string, expirationDateTimeUtc?: string, profileName?: string, priority?: string,
 *   executor?: {userId?: string, tenantId?: string}, resultData?: string,
 *   validationErrors?: {errorId?: string, errorCode?: string, errorMessage?: string}[]}} Execution
 */
/** @typedef {{extensionId: string, waiting?: number, running?: number, dead?: number}} Count */

/** @type {Record<string, import("../ui.js").Tone>} */
const STATUSES = { PendingInputObjects: "idle", Queued: "idle", Processing: "busy", DirectExecutionTokenProvided: "busy",
  Succeeded: "ok", Failed: "bad", TimedOut: "bad", Canceled: "idle", ValidationSucceeded: "ok", ValidationFailed: "warn" };
const OPEN = ["PendingInputObjects", "Queued", "Processing", "DirectExecutionTokenProvided"];
const CATALOG_PAGE = 10;
const EVERY_MS = 1000;

/** @param {string} method "ExecutionService/List" @param {object} [request] */
const draco = (method, request = {}) => callAsOperator("draco", `draft.extensions.v1.${method}`, request);

/** @param {string} executionId @returns {string} enough for dctl */
const shortId = (executionId) => executionId.slice(-8);

/** @type {Map<string, string>} of extensions, by id */
const names = new Map();

/** @param {Execution[]} executions */
async function learnNames(executions) {
  const unknown = new Set(executions.map(({ extensionId }) => extensionId).filter((id) => !names.has(id)));
  await Promise.all([...unknown].map(async (id) => names.set(id, await draco("ExtensionService/Get", { id }).then(({ name }) => name, () => id))));
}

/** @param {string} id */
const extensionLink = (id) => link(address(["jobs", "extensions", id]), names.get(id) ?? id);

/** @param {Execution} execution */
function statusOf({ status, percentComplete }) {
  const percent = status === "Processing" && percentComplete !== undefined ? ` ${Math.round(percentComplete)} %` : "";
  return state(STATUSES[status] ?? "idle", status + percent);
}

/** @param {Execution} execution @returns {Child} */
function actionOn({ executionId, status }) {
  const verb = OPEN.includes(status) ? "Cancel" : ["Failed", "TimedOut"].includes(status) && "Retry";
  return verb && action(verb, () => ({
    title: `${verb} execution ${shortId(executionId)}`,
    verb: verb === "Cancel" ? "Cancel the execution" : verb,
    body: () => h("p", {}, verb === "Cancel" ? "It ends as Canceled, and its agent stops working on it." : "It goes back into the queue."),
    command: dctl(`executions ${verb.toLowerCase()}`, [shortId(executionId)]),
    run: async () => `Execution ${shortId(executionId)} is ${(await draco(`ExecutionService/${verb}`, { executionId })).status}.`,
  }), { "aria-label": `${verb} ${shortId(executionId)}` });
}

/**
 * @param {View} view @param {string} label @param {() => object} filter
 * @returns {{pages: Pages, describe: (nothing: Child) => Child}}
 */
function openExecutions(view, label, filter) {
  const pages = new Pages(view);
  const poll = view.poll(async () => {
    /** @type {{executions?: Execution[], nextPageToken?: string}} */
    const page = await draco("ExecutionService/List", { ...filter(), withoutResults: true, pageToken: pages.token });
    await learnNames(page.executions ?? []);
    return page;
  }, EVERY_MS);
  const describe = (/** @type {Child} */ nothing) => loaded(poll, ({ executions = [], nextPageToken }) => [table({
    label, rows: executions, key: (execution) => execution.executionId, empty: nothing, pageRows: label === "Dead letters" ? 10 : 100,
    columns: [
      ["Execution", ({ executionId }) => link(address(["jobs", "executions", executionId]), h("span.mono", {}, shortId(executionId))), "nowrap"],
      ["Extension", (execution) => extensionLink(execution.extensionId), "brief"],
      ["Status", statusOf, "nowrap"],
      ["Attempt", (execution) => count(execution.attempt), "number"],
      ["Changed", (execution) => time(execution.lastUpdatedUtc)],
      ["Message", (execution) => h("div.few", {}, clip(execution.statusMessage ?? "", 300)), "wide"],
      ["Actions", actionOn, "actions"],
    ],
  }), pages.bar(nextPageToken)]);
  return { pages, describe };
}

/** The card with all executions, or those of an extension. @param {View} view @param {string} [extensionId] @returns {() => Child} */
function openAllExecutions(view, extensionId) {
  const list = openExecutions(view, "Executions", () => ({ extensionId, status: view.query.status }));
  function choose(/** @type {string} */ status) {
    list.pages.go();
    view.set({ status });
  }
  return () => [
    section("Executions", { actions: select("Status", view.query.status ?? "", [["", "any"], ...Object.keys(STATUSES)], choose) }, list.describe("None.")),
    sameWithDctl(dctl("executions list", [], { status: view.query.status, extension: extensionId })),
  ];
}

/** @param {View} view @returns {() => Child} */
function openCatalog(view) {
  const pages = new Pages(view);
  const poll = view.poll(async () => {
    const pageIndex = Number(pages.token);
    /** @type {{results?: Extension[], totalResults?: number}} */
    const { results = [], totalResults = 0 } = await draco("ExtensionService/Search", { q: view.query.q, pageIndex, pageSize: CATALOG_PAGE });
    for (const { id, name } of results) names.set(id, name);
    return { results, next: (pageIndex + 1) * CATALOG_PAGE < totalResults ? String(pageIndex + 1) : "" };
  });
  /** @type {import("../view.js").Poll<{counts?: Count[], truncated?: boolean}>} */
  const load = view.poll(() => draco("ExecutionService/Count"), 3000);
  /** @param {"waiting" | "running" | "dead"} what @returns {(extension: Extension) => Child} */
  const counted = (what) => ({ id }) => {
    if (!load.value || load.error) return NONE;
    const n = load.value.counts?.find(({ extensionId }) => extensionId === id)?.[what] ?? 0;
    return what === "dead" && n > 0 ? state("bad", count(n)) : count(n);
  };
  function search(/** @type {string} */ q) {
    pages.go();
    view.set({ q });
  }
  return () => section("Catalog", { note: load.value?.truncated && "Only the newest executions are counted.",
    actions: input("Search", view.query.q ?? "", search, { type: "search" }) },
    loaded(poll, ({ results, next }) => [table({
      label: "Catalog", rows: results, key: (extension) => extension.id,
      empty: view.query.q ? "No extension has these words." : ["No extension yet.", command("dctl extensions publish -f pdf.yaml")],
      columns: [
        ["Extension", (extension) => extensionLink(extension.id), "brief"],
        ["Waiting", counted("waiting"), "number"],
        ["Running", counted("running"), "number"],
        ["Dead", counted("dead"), "number"],
        ["Owner", (extension) => extension.owner, "brief"],
        ["Category", (extension) => extension.category, "brief"],
        ["Publisher", (extension) => extension.publisherName, "brief"],
        ["Description", (extension) => h("div.few", {}, clip(extension.description ?? "", 200)), "wide soft"],
      ],
    }), pages.bar(next)]));
}

/** @param {string} current */
const top = (current) => [heading("Jobs", { note: "Extensions in Draco, and their executions." }),
  tabs(current, [["", "Executions", "#/jobs"], ["agents", "Agents", "#/jobs/agents"]])];

/** @param {View} view */
function openStart(view) {
  const dead = openExecutions(view, "Dead letters", () => ({ dead: true }));
  const catalog = openCatalog(view);
  const executions = openAllExecutions(view);
  return () => [top(""), section("Dead letters", {}, dead.describe("None. An execution comes here when its attempts are used up.")), catalog(), executions()];
}

/** Only operators may list agents, so they have a part of their own. @param {View} view */
function openAgents(view) {
  /** @type {import("../view.js").Poll<{agents?: {name: string, running?: number, lastBeat?: string}[]}>} */
  const poll = view.poll(() => draco("AgentService/List"));
  return () => [top("agents"), section("Agents", {}, loaded(poll, ({ agents = [] }) => table({
    label: "Agents", rows: agents, key: (agent) => agent.name,
    empty: ["No agent has reported lately.", command("dctl agents run EXTENSION -- COMMAND")],
    columns: [
      ["Agent", (agent) => agent.name, "wide"],
      ["Running", (agent) => count(agent.running), "number"],
      ["Last heartbeat", (agent) => agent.lastBeat ? `${age(agent.lastBeat)} ago` : NONE, "number"],
    ],
  }))), sameWithDctl("dctl agents list")];
}

/** All fields of a message, on request. @param {View} view @param {object} message */
function asJson(view, message) {
  const open = Boolean(view.query.json);
  return section("All fields", { actions: button(open ? "Hide" : "Show JSON", () => view.set({ json: !open }), { "aria-expanded": open }) },
    open && code(JSON.stringify(message, null, 2), "All fields as JSON"));
}

/** @param {View} view @param {string} id */
function openExtension(view, id) {
  /** @type {import("../view.js").Poll<Extension>} */
  const poll = view.poll(() => draco("ExtensionService/Get", { id }), 5000);
  const executions = openAllExecutions(view, id);
  return () => [
    heading(poll.value?.name ?? "Extension", { above: [["Jobs", "#/jobs"]], beside: poll.value && !poll.value.isActive && state("idle", "removed") }),
    loaded(poll, (extension) => [
      h("div.card", {}, facts([["Owner", extension.owner], ["Category", extension.category], ["Publisher", extension.publisherName],
        ["Tags", extension.tags?.join(", ")], ["Id", h("span.mono", {}, extension.id)], ["Description", clip(extension.description ?? "", 2000)]])),
      section("Versions", {}, table({
        label: "Versions", rows: extension.versions ?? [], key: (version) => version.id, pageRows: 5,
        columns: [
          ["Version", (version) => version.version, "nowrap"],
          ["State", (version) => version.isActive ? state("ok", "active") : state("idle", "removed")],
          ["Profiles", ({ profiles = [] }) => clip(profiles.map(({ name, executionModel }) => `${name} (${executionModel})`).join(", "), 300), "brief"],
          ["Release notes", (version) => h("div.few", {}, clip(version.releaseNotes ?? "", 300)), "wide soft"],
        ],
      })),
      asJson(view, extension),
      executions(),
    ]),
  ];
}

/** @param {View} view @param {string} executionId */
function openExecution(view, executionId) {
  const poll = view.poll(async () => {
    /** @type {Execution} */
    const execution = await draco("ExecutionService/Get", { executionId });
    await learnNames([execution]);
    return execution;
  });
  return () => [
    heading(`Execution ${shortId(executionId)}`,
      { above: [["Jobs", "#/jobs"]], beside: poll.value && statusOf(poll.value), actions: poll.value && actionOn(poll.value) }),
    loaded(poll, (execution) => [
      execution.statusMessage && notice(STATUSES[execution.status] ?? "idle", execution.dead && h("strong", {}, "Dead letter: "), execution.statusMessage),
      execution.validationErrors?.map(({ errorCode = "", errorMessage }) => notice("warn", h("strong", {}, errorCode), errorCode && ": ", errorMessage)),
      h("div.card", {}, facts([
        ["Extension", extensionLink(execution.extensionId)], ["Profile", execution.profileName], ["Priority", execution.priority],
        ["Attempt", execution.attempt ?? 0], ["Created by", [execution.executor?.tenantId, execution.executor?.userId].filter(Boolean).join("/")],
        ["Changed", time(execution.lastUpdatedUtc)], ["Times out", OPEN.includes(execution.status) && time(execution.expirationDateTimeUtc)],
        ["Id", h("span.mono", {}, execution.executionId)],
      ])),
      execution.resultData && section("Result", {}, code(execution.resultData, "Result")),
      asJson(view, execution),
      sameWithDctl(dctl("executions get", [shortId(executionId)])),
    ]),
  ];
}

/** @type {import("../ui.js").Screen} */
export const jobs = {
  name: "jobs",
  title: "Jobs",
  key: "j",
  service: "draco",
  open(view) {
    const [part, id] = view.path;
    if (part === "executions" && id) return openExecution(view, id);
    if (part === "extensions" && id) return openExtension(view, id);
    return part === "agents" ? openAgents(view) : openStart(view);
  },
  async search(text) {
    /** @type {[{results?: Extension[]}, {executions?: Execution[]}]} */
    const [{ results = [] }, { executions = [] }] = await Promise.all([draco("ExtensionService/Search", { q: text }),
      /^[0-9a-f]{8}$/.test(text) ? draco("ExecutionService/List", { idSuffix: text, withoutResults: true }) : {}]);
    return [
      ...results.map(({ id, name }) => ({ title: name, note: "extension", address: address(["jobs", "extensions", id]) })),
      ...executions.map(({ executionId }) => ({ title: shortId(executionId), note: "execution", address: address(["jobs", "executions", executionId]) })),
    ];
  },
};
