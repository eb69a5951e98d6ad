// Overview: what needs attention, how the services are, and what has changed.
import { byCause, platform } from "../platform.js";
import { checkbox, dctl, h, heading, input, link, loaded, notice, plural, sameWithDctl, section, state, time } from "../ui.js";
import { actionLines, changeLines, changesCard, changeTable } from "./changes.js";
import { findingList } from "./findings.js";
import { serviceTable } from "./load.js";

/** @param {import("../platform.js").Finding[]} findings @param {import("../platform.js").Service[]} services */
function verdict(findings, services) {
  const instances = services.reduce((sum, service) => sum + (service.instances ?? 0), 0);
  const tone = findings.length === 0 ? "ok" : findings.some((finding) => finding.error) ? "bad" : "warn";
  return h("div.verdict", { role: "status" },
    state(tone, findings.length === 0 ? "All is well" : `${plural(findings.length, "thing needs", "things need")} attention`),
    h("span.note", {}, `${plural(services.length, "service")}, ${plural(instances, "instance")}`,
      platform.value?.backupNs && [", last backup ", time(platform.value.backupNs)]));
}

function describeOverview() {
  return [heading("Overview", { beside: platform.value && !platform.error && verdict(byCause(platform.value.findings ?? []), platform.value.services ?? []) }),
    loaded(platform, ({ findings = [], services = [], changes = [], changesError, actions = [] }) => [
      findingList(findings),
      section("Services", {}, serviceTable(services, { pageRows: 15, empty: "No service is known." })),
      section("Changes in the last hour", { actions: link("#/overview/changes", "All changes") },
        changesError && notice("warn", h("strong", {}, "Changes of records and processes are missing"), ": ", changesError),
        changeTable([...changeLines(changes), ...actionLines(actions)], { pageRows: 10, empty: changesError ? "No other changes." : undefined })),
    ]),
    sameWithDctl(dctl("status"))];
}

/** @param {import("../ui.js").View} view */
function openChanges(view) {
  const changes = changesCard(view, "Newest first", () => ({ actor: view.query.actor, skipPlatform: !view.query.platform }), 50);
  const set = (/** @type {import("../view.js").Query} */ query) => (view.set(query), changes.pages.go());
  return () => [
    heading("Changes", { above: [["Overview", "#/overview"]], actions: [
      input("By", view.query.actor ?? "", (actor) => set({ actor }), { type: "search", placeholder: "anybody" }),
      checkbox("With the platform's own records", !!view.query.platform, (on) => set({ platform: on }))] }),
    changes.describe(), sameWithDctl(dctl("changes", [], { actor: view.query.actor }))];
}

/** @type {import("../ui.js").Screen} */
export const overview = {
  name: "overview",
  title: "Overview",
  key: "o",
  open: (view) => view.path[0] === "changes" ? openChanges(view) : describeOverview,
};
