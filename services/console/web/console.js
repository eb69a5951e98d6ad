// The console's page: all screens in one frame.
import { start } from "./app.js";
import { byCause, CONSOLE, findings, platform, services } from "./platform.js";
import { call, codeOf, reason } from "./rpc.js";
import { access } from "./screens/access.js";
import { cluster } from "./screens/cluster.js";
import { jobs } from "./screens/jobs.js";
import { overview } from "./screens/overview.js";
import { queries } from "./screens/queries.js";
import { records } from "./screens/records.js";
import { routes } from "./screens/routes.js";
import { servicesScreen } from "./screens/services.js";
import { sites } from "./screens/sites.js";
import { streams } from "./screens/streams.js";
import { traces } from "./screens/traces.js";
import { button, closeDialog, command, dctl, facts, h, heading, link, notice, openDialog, page, plural, state, time } from "./ui.js";
import { Poll } from "./view.js";

/** @typedef {{name?: string, role: string, via: string, expiresNs?: string, warning?: string, version?: string}} Caller */

/** @type {Poll<Caller>} */
const caller = new Poll(async () => {
  const answer = await call("", `${CONSOLE}/Whoami`);
  page.viewer = answer.role !== "operator";
  return answer;
}, 15000);

/** @param {Caller} who */
function showCaller({ name, role, via, expiresNs, version }) {
  async function signOut() {
    await call("", `${CONSOLE}/SignOut`);
    closeDialog();
    location.reload();
  }
  openDialog("Signed in", () => [
    facts([["Name", name], ["Role", role], ["Known by", via], ["Until", expiresNs && time(expiresNs)], ["Console", version]]),
    via === "session" && h("div.bar.end", {}, button("Sign out", signOut))]);
}

function status() {
  const causes = byCause(findings());
  const errors = causes.filter((finding) => finding.error).length;
  const who = caller.value;
  const trouble = codeOf(platform.error) === "unauthenticated" ? "Not signed in" : "Not connected";
  return [
    platform.error ? link("#/overview", state("warn", trouble)) : platform.value && link("#/overview", errors > 0 ? state("bad", plural(errors, "error"))
      : causes.length > 0 ? state("warn", plural(causes.length, "warning")) : state("ok", "All is well")),
    who && button(who.role, () => showCaller(who), { class: "user", title: who.name }),
  ];
}

function signIn() {
  return codeOf(platform.error) === "unauthenticated" && [heading("Sign in"),
    h("div.card", {}, h("div.body.stack", {}, h("p", {}, reason(platform.error)), command(dctl("console invite", ["NAME"], { role: "viewer" }))))];
}

start({
  title: "Draft",
  screens: [
    overview,
    servicesScreen,
    records,
    cluster,
    streams,
    sites,
    routes,
    traces,
    jobs,
    queries,
    access,
  ],
  exists: (screen) => !screen.service || services().some(({ name }) => name === screen.service),
  status,
  banner: () => caller.value?.warning && notice("warn", caller.value.warning),
  instead: signIn,
});
