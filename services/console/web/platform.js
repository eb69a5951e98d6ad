// What the console knows of the whole platform. Every screen of the console can read it.
import { call } from "./rpc.js";
import { Poll } from "./view.js";

/** @typedef {{name: string, values?: number[], lastNs?: string}} Series */
/** @typedef {{id: string, error?: boolean, text: string, reason?: string, sinceNs?: string, address?: string, command?: string}} Finding */
/** @typedef {{name: string, instances?: number, healthy?: number, series?: Series[]}} Service */
/**
 * @typedef {{revision?: string, timeNs?: string, actor?: string, kind?: string, key?: string, pid?: string, name?: string,
 *   what: string, reason?: string}} Change
 */

export const CONSOLE = "draft.console.v1.ConsoleService";

/** @type {Poll<{findings?: Finding[], services?: Service[], changes?: Change[]}>} */
export const platform = new Poll(() => call("", `${CONSOLE}/Overview`), 2000);

export const services = () => platform.value?.services ?? [];
export const findings = () => platform.value?.findings ?? [];
