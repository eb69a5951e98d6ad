// What needs attention.
import { byCause, findings } from "../platform.js";
import { command, h, link, plural, state, time } from "../ui.js";

/** @param {import("../platform.js").Finding[]} list */
export function findingList(list) {
  return list.length > 0 && h("ul.findings.card", { "aria-label": "Findings" }, byCause(list).map((finding) =>
    h("li", { key: finding.id, class: finding.error ? "bad" : "warn" },
      state(finding.error ? "bad" : "warn", finding.error ? "Error" : "Warning"),
      h("div", {},
        h("h2", {}, finding.address && finding.address !== location.hash ? link(finding.address, finding.text) : finding.text),
        finding.reason && h("p.reason", {}, finding.reason),
        finding.advice && h("p.note", {}, finding.advice),
        finding.stack && h("details", {}, h("summary.note", {}, "Stack"), finding.stack.map((frame) => h("div.mono", {}, frame))),
        finding.effects.length > 0 && h("details", {}, h("summary.note", {}, plural(finding.effects.length, "effect")),
          finding.effects.map(({ address, text }) => h("div", {}, address ? link(address, text) : text)))),
      h("div.aside", {}, finding.sinceNs && h("span.note", {}, "since ", time(finding.sinceNs)), finding.command && command(finding.command)))));
}

/** The findings whose screen has one of these addresses, or one below it. @param {...string} addresses */
export function findingsAt(...addresses) {
  return findingList(findings().filter((finding) => addresses.some((address) => `${finding.address}/`.startsWith(`${address}/`))));
}
