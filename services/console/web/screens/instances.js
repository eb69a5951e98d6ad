// The instances of a service: registered processes, or the nodes of Blueprint, which do not register.
import { CLUSTER, PROCESS, REGISTRY } from "../platform.js";
import { call } from "../rpc.js";
import { state } from "../ui.js";

/**
 * @typedef {object} Instance
 * @property {string} id a pid, or the name of a node
 * @property {string} title
 * @property {string} target for calls
 * @property {string} address
 * @property {keyof typeof TONES} health
 * @property {string} [reason]
 * @property {Record<string, any>} [process] as the registry has it
 */

const TONES = /** @type {const} */ ({ healthy: "ok", degraded: "warn", unhealthy: "bad", starting: "busy", gone: "bad", unreachable: "bad" });
const LOOK_MS = 4000; // a process that hangs must not hold one of the browser's few connections for long

/** @param {Instance} instance */
export const healthOf = (instance) => state(TONES[instance.health], instance.health);

/** @param {Instance} instance */
export const isAbsent = (instance) => ["gone", "unreachable"].includes(instance.health);

/** @param {Record<string, any>} process @returns {Instance} */
function fromProcess(process) {
  const { pid, runningState, healthState } = process;
  const health = runningState === "PROCESS_DICONNECTED" ? "gone" : healthState === "PROCESS_UNHEALTHY" ? "unhealthy"
    : runningState === "PROCESS_RUNNING" ? "healthy" : "starting";
  return { id: pid, title: pid.slice(0, 8), target: pid, address: process.ipAddress ?? process.httpAddress ?? "", health, reason: process.reason, process };
}

/** @param {Record<string, any>} node a NodeStatus @returns {Instance} */
export function fromNode({ name, address, connected, health, problems }) {
  return { id: name, title: name, target: `blueprint:${name}`, address, reason: problems,
    health: !connected ? "unreachable" : health === "HEALTH_NOT_READY" ? "unhealthy" : health === "HEALTH_DEGRADED" ? "degraded" : "healthy" };
}

/** @param {object} filter @param {object} [paging] @returns {Promise<{instances: Instance[], next?: string}>} */
export async function registered(filter, paging) {
  const { data = {}, nextPageToken } = await call("blueprint", `${REGISTRY}/Query`, { filter, stale: true, ...paging });
  return { instances: Object.values(data).map(fromProcess), next: nextPageToken };
}

/** @param {string} service @param {object} [paging] @returns {ReturnType<typeof registered>} */
export async function instancesOf(service, paging) {
  if (service !== "blueprint") return registered({ name: service }, paging);
  return { instances: (await call("blueprint", `${CLUSTER}/Status`)).nodes.map(fromNode) };
}

/** @param {string} target @param {boolean} withSeries @returns {Promise<Record<string, any>>} a LookResponse */
export function look(target, withSeries) {
  return call(target, `${PROCESS}/Look`, { afterNs: withSeries ? "0" : String(2n ** 63n) }, LOOK_MS);
}
