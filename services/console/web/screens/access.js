// Access: whether the rules are on, what they allow, and who was refused.
import { call } from "../rpc.js";
import { command, dctl, h, heading, loaded, NONE, notice, sameWithDctl, section, state, table, time } from "../ui.js";
import { changesCard } from "./changes.js";
import { findingsAt } from "./findings.js";
import { RULES } from "./values.js";

/** @typedef {{role: string, right: string, pattern: string, type?: string}} Permission */
/** @typedef {{name: string, expiresS?: string}} Token */
/** @typedef {{mode?: string, permissions?: Permission[], bindings?: {role: string, caller: string}[], tokens?: Token[]}} Rules */
/** @typedef {Permission & {caller: string, service?: string, timeS?: string, commands?: string[]}} Denial */

const ACCESS = "draft.access.v1.AccessService";
/** @type {Map<string, string>} */
const BUILT_IN = new Map([["operator", "everything"], ["viewer", "everything that changes nothing"]]);

const moment = (/** @type {string | undefined} */ seconds) => time(new Date(1000 * Number(seconds)));

/** One line for each right. @param {Permission[]} permissions */
function permissionLines(permissions) {
  return [...new Set(permissions.map(({ right }) => right))].map((right) => h("div", {}, right.toLowerCase().replace("_", " "), " ",
    permissions.filter((one) => one.right === right).map(({ pattern, type }, i) =>
      [i > 0 && ", ", h("span.mono", {}, pattern), type && h("span.note", {}, ` of type ${type}`)])));
}

/** @param {string | undefined} mode */
function modeNotice(mode) {
  return mode !== "MODE_ON" && notice("idle", mode === "MODE_DRY_RUN"
    ? "Nothing is refused yet. What would be refused is listed below. To enforce the rules:"
    : "Whoever can reach the platform may use every record, service, stream and route. To see what rules would refuse:",
  command(dctl("access enable", [], { "dry-run": mode !== "MODE_DRY_RUN" })));
}

/** @param {Rules} rules */
function rolesCard({ permissions = [], bindings = [] }) {
  const of = /** @template {{role: string}} T @param {T[]} list @param {string} role */ (list, role) => list.filter((one) => one.role === role);
  const names = [...permissions, ...bindings].map(({ role }) => role).sort();
  const yours = names.filter((role) => !role.startsWith("draft."));
  return section("Roles", {}, table({
    label: "Roles", rows: [...new Set([...BUILT_IN.keys(), ...yours, ...names])], key: (role) => role,
    columns: [
      ["Role", (role) => [h("strong", {}, role), " ", BUILT_IN.has(role) && h("span.tag", {}, "built in")]],
      ["May", (role) => BUILT_IN.get(role) ?? (of(permissions, role).length > 0 ? permissionLines(of(permissions, role)) : "nothing")],
      ["Callers", (role) => of(bindings, role).length > 0 ? of(bindings, role).map(({ caller }) => h("div", {}, caller)) : NONE, "mono"],
    ],
  }));
}

/** @param {Token[]} tokens */
function tokensCard(tokens) {
  const validity = (/** @type {Token} */ { expiresS }) => !expiresS ? "does not expire"
    : 1000 * Number(expiresS) < Date.now() ? state("warn", ["expired ", moment(expiresS)]) : ["until ", moment(expiresS)];
  return tokens.length > 0 && section("Tokens", {}, table({
    label: "Tokens", rows: tokens, key: (token) => token.name, columns: [["Caller", (token) => `token:${token.name}`, "mono"], ["Valid", validity]] }));
}

/** @param {import("../ui.js").View} view */
function open(view) {
  /** @type {import("../view.js").Poll<{rules?: Rules}>} */
  const rules = view.poll(() => call("blueprint", `${ACCESS}/GetRules`));
  /** @type {import("../view.js").Poll<{denials?: Denial[], full?: boolean}>} */
  const refusals = view.poll(() => call("blueprint", `${ACCESS}/ListDenials`));
  const changes = changesCard(view, "Who changed the rules", () => ({ kind: RULES }));
  return () => {
    const mode = rules.value?.rules?.mode;
    return [
      heading("Access", { beside: rules.value && (mode === "MODE_ON" ? state("ok", "enforced") : mode === "MODE_DRY_RUN" ? state("busy", "dry run") : state("idle", "off")) }),
      findingsAt("#/access"),
      loaded(rules, ({ rules: current = {} }) => [
        modeNotice(mode),
        section("Refusals", { note: "that the present rules would repeat" }, loaded(refusals, ({ denials = [], full }) => [
          full && notice("warn", "No more refusals are remembered until these are cleared."),
          table({
            label: "Refusals", rows: denials, key: (one) => `${one.caller} ${one.right} ${one.pattern} ${one.type}`, empty: "Nobody was refused.", pageRows: 10,
            columns: [["Caller", (one) => one.caller, "mono"], ["Wanted to", (one) => [permissionLines([one]), h("div.note", {}, `at ${one.service}, `, moment(one.timeS))]],
              ["To allow it", (one) => one.commands?.map(command), "commands"]],
          })])),
        rolesCard(current), tokensCard(current.tokens ?? []), changes.describe()]),
      sameWithDctl(dctl("access denied"))];
  };
}

/** @type {import("../ui.js").Screen} */
export const access = { name: "access", title: "Access", key: "a", open };
