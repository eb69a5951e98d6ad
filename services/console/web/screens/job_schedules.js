// Draco's schedules.
import { action, checkbox, clip, count, dctl, h, input, loaded, NONE, Pages, sameWithDctl, section, state, table, time } from "../ui.js";
import { draco, executionLink, extensionLink, learnNames, shortId, top } from "./job_parts.js";

/**
 * @typedef {{name: string, tenant: string, when: string, request: {extensionId: string}, paused?: boolean, nextRun?: string,
 *   lastExecutionId?: string, runs?: string, misses?: string, skips?: string, lastError?: string}} Schedule
 */

const EFFECTS = {
  Trigger: "It creates an execution now. Its next time stays.",
  Pause: "It creates no executions until it is resumed.",
  Resume: "It goes on from its next time.",
  Delete: "Its executions stay.",
};

/** @param {Schedule} schedule @param {keyof typeof EFFECTS} verb */
function actionOn({ name, tenant }, verb) {
  return action(verb, () => ({
    title: `${verb} schedule ${name}`, verb, name: verb === "Delete" ? name : undefined,
    body: () => h("p", {}, EFFECTS[verb]),
    command: dctl(`schedules ${verb.toLowerCase()}`, [name], { tenant }),
    async run() {
      const { executionId } = await draco(`ScheduleService/${verb}`, { name, tenant });
      return executionId ? `Execution ${shortId(executionId)} is created.` : `Schedule ${name} is ${verb.toLowerCase()}d.`;
    },
  }), { "aria-label": `${verb} ${name}` });
}

/** @returns {import("../ui.js").Action} */
function creation() {
  const form = { name: "", extension: "", when: "", zone: "", data: "", skipIfRunning: false };
  /** @param {string} label @param {"name" | "extension" | "when" | "zone" | "data"} key @param {import("../dom.js").Attributes} [attributes] */
  const field = (label, key, attributes) => input(label, form[key], (value) => form[key] = value, attributes);
  return {
    title: "New schedule", verb: "Create",
    body: () => [field("Name", "name", { autofocus: true }), field("Extension", "extension"),
      field("When", "when", { placeholder: "30 2 * * *, or: every 10m" }),
      field("Time zone, if not UTC", "zone", { placeholder: "Europe/Berlin" }), field("Request data as JSON", "data", { rows: 3 }),
      checkbox("Leave a time out while the last execution runs", form.skipIfRunning, (checked) => form.skipIfRunning = checked)],
    command: () => dctl("schedules create", [form.name, form.extension],
      { cron: form.when, "time-zone": form.zone, data: form.data, "skip-if-running": form.skipIfRunning }),
    async run() {
      const { id } = await draco("ExtensionService/Get", { id: form.extension });
      const when = form.zone ? `CRON_TZ=${form.zone} ${form.when}` : form.when;
      await draco("ScheduleService/Create",
        { name: form.name, when, skipIfRunning: form.skipIfRunning, request: { extensionId: id, requestData: form.data } });
      return `Schedule ${form.name} is created.`;
    },
  };
}

/** @param {import("../ui.js").View} view */
export function openSchedules(view) {
  const pages = new Pages(view);
  const poll = view.poll(async () => {
    /** @type {{schedules?: Schedule[], nextPageToken?: string}} */
    const page = await draco("ScheduleService/List", { pageToken: pages.token });
    await learnNames((page.schedules ?? []).map(({ request }) => request));
    return page;
  });
  return () => [top("schedules"), section("Schedules", { actions: action("New schedule", creation) },
    loaded(poll, ({ schedules = [], nextPageToken }) => [table({
      label: "Schedules", rows: schedules, key: ({ tenant, name }) => `${tenant}/${name}`,
      columns: [
        ["Schedule", (row) => row.name, "brief"],
        ["Tenant", (row) => row.tenant, "brief"],
        ["Extension", (row) => extensionLink(row.request.extensionId), "brief"],
        ["When", (row) => row.when, "mono brief"],
        ["Next", (row) => row.paused ? state("warn", "paused") : time(row.nextRun), "nowrap"],
        ["Last", (row) => row.lastExecutionId ? executionLink(row.lastExecutionId) : NONE, "nowrap"],
        ["Runs", (row) => count(row.runs), "number"],
        ["Missed", (row) => count(row.misses), "number"],
        ["Skipped", (row) => count(row.skips), "number"],
        ["Error", (row) => h("div.few", {}, clip(row.lastError ?? "", 300)), "wide"],
        ["Actions", (row) => [actionOn(row, "Trigger"), actionOn(row, row.paused ? "Resume" : "Pause"), actionOn(row, "Delete")], "actions"],
      ],
    }), pages.bar(nextPageToken)])), sameWithDctl("dctl schedules list")];
}
