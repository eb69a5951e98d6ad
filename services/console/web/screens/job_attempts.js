// The request of an execution, its attempts and their logs.
import { button, bytes, clip, code, dctl, empty, facts, h, loaded, NONE, notice, sameWithDctl, section, state, table, time } from "../ui.js";
import { draco, shortId, STATUSES } from "./job_parts.js";

/**
 * @typedef {{attempt: number, agent?: string, started?: string, ended?: string, status: string, reason?: string,
 *   statusMessage?: string, logBytes?: string}} Attempt
 */
/**
 * @typedef {{request: {requestData?: string, properties?: Record<string, string>}, attempts?: Attempt[], heldBy?: string,
 *   providedInputObjects?: string[]}} Inspection
 */

/** @param {import("../ui.js").View} view @param {string} executionId */
export function openAttempts(view, executionId) {
  /** @type {import("../view.js").Poll<Inspection>} */
  const inspection = view.poll(() => draco("ExecutionService/Inspect", { executionId }));
  /** @type {import("../view.js").Poll<{attempt?: number, text?: string, offset?: string}>} */
  const log = view.poll(() => draco("ExecutionService/GetLog", { executionId, attempt: Number(view.query.attempt ?? 0) }));
  const describe = () => loaded(inspection, ({ request: { requestData, properties = {} }, attempts = [], heldBy }) => [
    heldBy && notice("warn", h("strong", {}, "It cannot start now: "), heldBy),
    (requestData || Object.keys(properties).length > 0) && section("Request", {},
      facts(Object.entries(properties)), requestData && code(requestData, "Request data")),
    section("Attempts", {}, table({
      label: "Attempts", rows: attempts, key: (row) => row.attempt, empty: "None yet.",
      columns: [
        ["Attempt", (row) => row.attempt, "number"],
        ["Agent", (row) => row.agent, "brief"],
        ["Started", (row) => time(row.started)],
        ["Ended", (row) => time(row.ended)],
        ["Outcome", ({ status, reason }) => state(status === "Queued" ? "warn" : STATUSES[status] ?? "idle", reason ?? status), "nowrap"],
        ["Message", (row) => h("div.few", {}, clip(row.statusMessage ?? "", 300)), "wide"],
        ["Log", ({ attempt, logBytes }) => logBytes
          ? button(bytes(logBytes), () => view.set({ attempt: String(attempt) }), { "aria-label": `Log of attempt ${attempt}` }) : NONE, "number"],
      ],
    })),
    attempts.length > 0 && [
      section("Log", { note: log.value?.attempt && `Attempt ${log.value.attempt}${log.value.offset ? ", without its beginning" : ""}` },
        loaded(log, ({ text }) => text ? code(text, "Log") : empty("It has logged nothing."))),
      sameWithDctl(dctl("executions logs", [shortId(executionId)], { attempt: view.query.attempt })),
    ],
  ]);
  return { describe, inputs: () => inspection.value?.providedInputObjects ?? [] };
}
