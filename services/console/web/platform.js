// What the console knows of the whole platform. Every screen of the console can read it.
import { call } from "./rpc.js";
import { Poll } from "./view.js";

/** @typedef {{name: string, values?: number[], lastNs?: string}} Series */
/**
 * @typedef {{id: string, error?: boolean, text: string, reason?: string, sinceNs?: string, address?: string, command?: string,
 *   advice?: string, cause?: string, stack?: string[]}} Finding
 */
/** @typedef {{name: string, instances?: number, healthy?: number, processes?: {state?: string}[], series?: Series[], load?: Record<string, number>}} Service */
/**
 * @typedef {{revision?: string, timeNs?: string, actor?: string, kind?: string, key?: string, pid?: string, name?: string,
 *   what: string, reason?: string, version?: string}} Change
 */
/** @typedef {{service?: string, pid?: string, timeNs?: string, actor?: string, method: string, subject?: string, code?: number}} Action */

export const CONSOLE = "draft.console.v1.ConsoleService";
export const CLUSTER = "draft.cluster.v1.ClusterService";
export const HISTORY = "draft.registry.v1.HistoryService";
export const KEY_VALUE = "core.registry.key_value.v1.KeyValueService";
export const PROCESS = "draft.process.v1.ProcessService";
export const REGISTRY = "core.registry.service_discovery.v1.ServiceDiscoveryService";

/** @type {Poll<{findings?: Finding[], services?: Service[], changes?: Change[], changesError?: string, actions?: Action[], backupNs?: string}>} */
export const platform = new Poll(() => call("", `${CONSOLE}/Overview`), 2000);

export const services = () => platform.value?.services ?? [];
export const findings = () => platform.value?.findings ?? [];

/** One finding for each cause, errors first. It is an error if one of its effects is. @param {Finding[]} list */
export function byCause(list) {
  const all = new Map(list.map((finding) => [finding.id, { ...finding, effects: /** @type {Finding[]} */ ([]) }]));
  for (const finding of list) {
    const cause = all.get(finding.cause ?? "");
    if (!cause) continue;
    cause.effects.push(finding);
    cause.error ||= finding.error;
  }
  return [...all.values()].filter((finding) => !all.has(finding.cause ?? "")).sort((a, b) => Number(!a.error) - Number(!b.error));
}
