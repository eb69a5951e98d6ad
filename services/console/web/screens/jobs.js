// Jobs: Draco's dead letters, catalog, executions, schedules, limits and agents. Draco's own page is this screen.
import { action, address, age, button, clip, code, command, count, dctl, facts, h, heading, input, loaded, NONE, notice, Pages, plural,
  sameWithDctl, section, select, state, table, time } from "../ui.js";
import { openAttempts } from "./job_attempts.js";
import { openLimits } from "./job_limits.js";
import { draco, executionLink, extensionLink, learnNames, names, shortId, STATUSES, top } from "./job_parts.js";
import { openSchedules } from "./job_schedules.js";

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
 *   executor?: {userId?: string, tenantId?: string}, resultData?: string, reason?: string, notBefore?: string, createdUtc?: string,
 *   executionModel?: string, schedule?: string, idempotencyKey?: string, inputObjects?: object, outputObjects?: object,
 *   validationErrors?: {errorId?: string, errorCode?: string, errorMessage?: string}[]}} Execution
 */
/** @typedef {{extensionId: string, waiting?: number, running?: number, dead?: number}} Count */

const OPEN = ["PendingInputObjects", "Queued", "Processing", "DirectExecutionTokenProvided"];
const DELAYED = "delayed"; // in place of a status
const CATALOG_PAGE = 10;
const EVERY_MS = 1000;

const EFFECTS = {
  Cancel: "It ends as Canceled, and its agent stops working on it.",
  Retry: "It goes back into the queue.",
  Promote: "It no longer waits for its time.",
  Delete: "It is removed with its files and logs.",
};
/** @typedef {keyof typeof EFFECTS} Verb */

/** @param {Execution} execution */
function statusOf({ status, percentComplete, notBefore }) {
  if (notBefore) return state("idle", ["Queued until ", time(notBefore)]);
  const percent = status === "Processing" && percentComplete !== undefined ? ` ${Math.round(percentComplete)} %` : "";
  return state(STATUSES[status] ?? "idle", status + percent);
}

/** @param {string} status @returns {Verb[]} those other than Promote and Delete */
const verbsFor = (status) => OPEN.includes(status) ? ["Cancel"] : ["Failed", "TimedOut"].includes(status) ? ["Retry"] : [];

/** @param {string} executionId @param {Verb} verb */
function actionOn(executionId, verb) {
  const id = shortId(executionId);
  return action(verb, () => ({
    title: `${verb} execution ${id}`,
    verb: verb === "Cancel" ? "Cancel the execution" : verb,
    name: verb === "Delete" ? id : undefined,
    body: () => h("p", {}, EFFECTS[verb]),
    command: dctl(`executions ${verb.toLowerCase()}`, [id]),
    async run() {
      const { status = "deleted", warnings = [] } = await draco(`ExecutionService/${verb}`, { executionId });
      if (verb === "Delete") location.hash = "#/jobs";
      return [`Execution ${id} is ${status}.`, ...warnings].join(" ");
    },
  }), { "aria-label": `${verb} ${id}` });
}

/** @param {Execution} execution @returns {Child} */
function actionsOn({ executionId, status, notBefore }) {
  return [notBefore && actionOn(executionId, "Promote"), verbsFor(status).map((verb) => actionOn(executionId, verb))];
}

/** @param {Verb} verb @param {{status?: string, dead?: boolean, delayed?: boolean, extensionId?: string}} filter @param {string} what */
function actionOnAll(verb, filter, what) {
  const { extensionId: extension, ...options } = filter;
  return action(`${verb} all`, () => ({
    title: `${verb} all ${what}`, verb: `${verb} them`, name: verb === "Delete" ? "delete" : undefined,
    body: () => h("p", {}, `For each one, also on the other pages: ${EFFECTS[verb].replace("It", "it")}`),
    command: dctl(`executions ${verb.toLowerCase()}`, [], { ...options, extension }),
    async run() {
      let changed = 0;
      let pageToken = "";
      const problems = [];
      do {
        const page = await draco("ExecutionService/ChangeMany", { action: verb, filter: { ...filter, pageToken } });
        changed += page.executionIds?.length ?? 0;
        problems.push(...page.refusals ?? [], ...page.warnings ?? []);
        pageToken = page.nextPageToken;
      } while (pageToken);
      const done = `Done for ${plural(changed, "execution")}.`;
      if (problems.length > 0) throw new Error(`${done} ${plural(problems.length, "problem")}, such as ${problems[0]}`);
      return done;
    },
  }), { "aria-label": `${verb} all ${what}` });
}

/**
 * @param {View} view @param {string} label @param {() => object} filter
 * @returns {{pages: Pages, describe: (nothing: Child) => Child, any: () => boolean}}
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
      ["Execution", ({ executionId }) => executionLink(executionId), "nowrap"],
      ["Extension", (execution) => extensionLink(execution.extensionId), "brief"],
      ["Key", (execution) => execution.idempotencyKey, "brief"],
      ["Status", statusOf, "nowrap"],
      ["Attempt", (execution) => count(execution.attempt), "number"],
      ["Changed", (execution) => time(execution.lastUpdatedUtc)],
      ["Message", (execution) => h("div.few", {}, clip(execution.statusMessage ?? "", 300)), "wide"],
      ["Actions", actionsOn, "actions"],
    ],
  }), pages.bar(nextPageToken)]);
  return { pages, describe, any: () => Boolean(poll.value?.executions) };
}

/** The card with all executions, or those of an extension. @param {View} view @param {string} [extensionId] @returns {() => Child} */
function openAllExecutions(view, extensionId) {
  const filter = () => view.query.status === DELAYED ? { extensionId, delayed: true } : { extensionId, status: view.query.status };
  const list = openExecutions(view, "Executions", () => ({ ...filter(), idempotencyKey: view.query.key }));
  function choose(/** @type {{status?: string, key?: string}} */ query) {
    list.pages.go();
    view.set(query);
  }
  /** @param {string} status @returns {Verb[]} */
  const verbs = (status) => status === DELAYED ? ["Promote", "Cancel"] : OPEN.includes(status) ? ["Cancel"] : [...verbsFor(status), "Delete"];
  return () => {
    const { status = "", key = "" } = view.query;
    return [
      section("Executions", { actions: [
        status && !key && list.any() && verbs(status).map((verb) => actionOnAll(verb, filter(), `${status} executions`)),
        input("Idempotency key", key, (text) => choose({ key: text }), { type: "search" }),
        select("Status", status, [["", "any"], ...Object.keys(STATUSES), DELAYED], (chosen) => choose({ status: chosen })),
      ] }, list.describe("None.")),
      sameWithDctl(dctl("executions list", [], { status: filter().status, delayed: filter().delayed, extension: extensionId, "idempotency-key": view.query.key })),
    ];
  };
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

/** @param {View} view */
function openStart(view) {
  const dead = openExecutions(view, "Dead letters", () => ({ dead: true }));
  const catalog = openCatalog(view);
  const executions = openAllExecutions(view);
  const actions = () => dead.any() && [actionOnAll("Retry", { dead: true }, "dead letters"), actionOnAll("Delete", { dead: true }, "dead letters")];
  return () => [top(""), section("Dead letters", { actions: actions() }, dead.describe("None. An execution comes here when its attempts are used up.")),
    catalog(), executions()];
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
  const attempts = openAttempts(view, executionId);
  return () => [
    heading(`Execution ${shortId(executionId)}`,
      { above: [["Jobs", "#/jobs"]], beside: poll.value && statusOf(poll.value),
        actions: poll.value && [actionsOn(poll.value), !OPEN.includes(poll.value.status) && actionOn(executionId, "Delete")] }),
    loaded(poll, (execution) => [
      execution.statusMessage && notice(STATUSES[execution.status] ?? "idle", execution.dead && h("strong", {}, "Dead letter: "), execution.statusMessage),
      execution.validationErrors?.map(({ errorCode = "", errorMessage }) => notice("warn", h("strong", {}, errorCode), errorCode && ": ", errorMessage)),
      h("div.card", {}, facts([
        ["Extension", extensionLink(execution.extensionId)], ["Profile", execution.profileName], ["Priority", execution.priority],
        ["Attempt", execution.attempt ?? 0], ["Created by", [execution.executor?.tenantId, execution.executor?.userId].filter(Boolean).join("/")],
        ["Model", execution.executionModel], ["Schedule", execution.schedule], ["Reason", execution.reason], ["Created", time(execution.createdUtc)],
        ["Changed", time(execution.lastUpdatedUtc)], ["Times out", OPEN.includes(execution.status) && time(execution.expirationDateTimeUtc)],
        ["Idempotency key", execution.idempotencyKey], ["Inputs", attempts.inputs().join(", ")],
        ["Missing inputs", Object.keys(execution.inputObjects ?? {}).join(", ")], ["Outputs", Object.keys(execution.outputObjects ?? {}).join(", ")],
        ["Id", h("span.mono", {}, execution.executionId)],
      ])),
      execution.resultData && section("Result", {}, code(execution.resultData, "Result")),
      attempts.describe(),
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
    if (part === "schedules") return openSchedules(view);
    if (part === "limits") return openLimits(view);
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
