// The console's screens Streams, Routes, Traces, Jobs and Queries in a real browser.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { all, call, closed, dctl, fill, flow, inspect, MARKUP, platform, press, row, rows, shell, shows, start, tabTo, until, usePlatform }
  from "./console_harness.mjs";
import { freePort, service } from "./servers.mjs";

const SPEAK = "examples.echo.v1.EchoService/Speak";
const TRACE = "0af7651916cd43dd8448eb211c80319c";
// HAProxy, except that it refuses a configuration with the word "poison".
const PICKY = `#!/bin/sh
if [ "$1" = -c ] && grep -q poison "$3"; then echo '[ALERT] poison: not with me ${MARKUP}' >&2; exit 1; fi
PATH=$PATH:/usr/sbin exec haproxy "$@"
`;

// Markup, then one word up to this length.
const hostile = (length) => MARKUP.padEnd(length, "W");
const startsWithMarkup = /^<img src=x onerror=alert\(1\)>/;

let catalyst, entry;
usePlatform({}, async () => {
  const port = await freePort();
  const picky = join(platform.dir, "haproxy");
  writeFileSync(picky, PICKY, { mode: 0o755 });
  entry = `http://127.0.0.1:${port}`;
  [catalyst] = await all([
    start("catalyst", [`--catalyst.sites.port=${await freePort()}`]),
    start("fuse", ["--fuse.haproxy.enabled=true", "--fuse.haproxy.stop=true", `--fuse.haproxy.program=${picky}`, `--fuse.listener.port=${port}`]),
    start("traced_service", ["--service.name=shop"]),
    start("traced_service", ["--service.name=billing"]),
  ]);
});

async function post(url, request, headers = {}) {
  const answer = await fetch(url, { method: "POST", headers: { "content-type": "application/json", ...headers }, body: JSON.stringify(request) });
  assert.ok(answer.ok, `${url}: ${await answer.clone().text()}`);
  return answer.json();
}

async function look(page, name) {
  assert.equal(await page.$("img"), null, "text has become an element");
  await inspect(page, name);
}

const registered = (name) => until(`${name} in the registry`, async () =>
  (await call("", "draft.console.v1.ConsoleService/Overview")).services?.some((service) => service.name === name && service.healthy));

// ---- Deployments ----

flow("deployments: a service shows its release, its history and what is unfinished", async (open) => {
  const release = "3f9c2a71d0be";
  const instance = await start("traced_service", ["--service.name=deployed", `--service.release=${release}`]);
  const record = { service: "program", registeredName: "deployed", number: 8, version: "0.1.0", release, actor: MARKUP,
    status: "STATUS_UNFINISHED", machines: [{ machine: "n1", outcome: "OUTCOME_FAILED", summary: "ready", details: [MARKUP] }] };
  const records = [["Record", "program/00000000000000000008", record], ["Summary", "program", { newest: record }]];
  for (const [kind, key, value] of records) await dctl("kv", "set", key, JSON.stringify(value), "--type", `draft.deploy.v1.${kind}`);
  await registered("deployed");
  const page = await open("#/services/deployed");
  await row(page, "Instances", new RegExp(`\\+${release}$`));
  await row(page, "Deployments", "8", "unfinished", `0.1.0+${release}`, /^n1: failedready<img/);
  await shows(page, "main", /Deployment 8 of program is unfinished/);
  await look(page, "deployments");
  for (const [kind, key] of records) await dctl("kv", "del", key, "--type", `draft.deploy.v1.${kind}`);
  await instance.stop();
});

// ---- Sites ----

flow("sites: a site shows its report as text, and is removed", async (open) => {
  const [file, update] = ["site", "update"].map((name) => join(platform.dir, name));
  const sites = (method, request) => call("catalyst", `draft.site.v1.SiteService/${method}`, request);
  await registered("catalyst");
  await sites("SetClass", { class: { name: "shop", up: ["tills"] } });
  await sites("Add", { name: "shop-8", class: "shop" });
  writeFileSync(file, (await sites("Add", { name: "shop-7", class: "shop" })).file);
  writeFileSync(update, JSON.stringify({ environment: "shops", number: 4, state: "failed", reason: hostile(200) }));
  const site = await service("catalyst", [`--catalyst.site.file=${file}`, `--catalyst.site.update-file=${update}`]);
  try {
    const page = await open("#/sites");
    await row(page, "Sites", "shop-7", "unhealthy", "shops 4 failed");
    await row(page, "Sites", "shop-8", "unseen");
    await row(page, "Updates", "shops", "4", "failed", "1 of 2");
    await row(page, "Classes", "shop", "2", "tills");
    await shows(page, "main", /Site shop-7 is unhealthy/);
    await look(page, "sites");
    await press(page, "shop-7");
    await row(page, "Streams", "tills", "up");
    await row(page, "Findings of this site", "unhealthy", /has failed: <img/);
    await look(page, "site");
    await press(page, "Remove");
    await fill(page, "confirm", "shop-7");
    await press(page, "Remove");
    await until("its end", async () => (await sites("List")).sites.length === 1);
  } finally {
    await site.stop();
  }
  await sites("Remove", { name: "shop-8" });
  await events("StreamService/Delete", { name: "tills" });
});

// ---- Streams ----

const events = (method, request) => post(`http://127.0.0.1:${catalyst.http}/draft.events.v1.${method}`, request);

let made = 0;
const event = (textData, subject = "eu", more = {}) => ({ id: `e${++made}`, source: "/shop", specVersion: "1.0", type: "order.placed", textData,
  ...more, attributes: { subject: { ceString: subject }, ...more.attributes } });

async function publish(stream, list) {
  assert.equal((await events("EventService/Publish", { stream, batch: { events: list } })).refusals, undefined);
}

// Takes `n` events as the group, answers each, and returns their data.
async function take(stream, group, n, answer = () => ({})) {
  const got = [];
  await until(`${n} events for ${group}`, async () => {
    const { deliveries = [] } = await events("GroupService/Pull", { stream, group, max: n - got.length, waitMs: 1000 });
    const answers = deliveries.map((delivery) => ({ token: delivery.token, ...answer(got.push(delivery.event.textData)) }));
    if (answers.length > 0) await events("GroupService/Answer", { stream, group, answers });
    return got.length === n;
  });
  return got.sort();
}

async function withDeadLetters(stream, list, config = {}) {
  await events("StreamService/Create", { config: { name: stream, ageMaxMs: 7 * 86400e3, takes: [{ type: `${stream}.>` }] } });
  await events("GroupService/Create", { config: { stream, name: "billing", ackWaitMs: 600000, ...config } });
  await publish(stream, list);
  await take(stream, "billing", list.length, (n) => ({ kind: "TERM", reason: n === 5 ? hostile(255) : "card declined: insufficient funds" }));
}

// The processor time of the page's longest tasks, which does not grow while other work has the processor.
// The two longest are left out, because compiling or loading a font happens only once.
async function longestTaskMs(page, during) {
  await page.tracing.start({ categories: ["toplevel"] });
  await during();
  const { traceEvents } = JSON.parse(Buffer.from(await page.tracing.stop()));
  const threads = traceEvents.filter(({ args }) => args?.name === "CrRendererMain").map(({ pid, tid }) => `${pid} ${tid}`);
  const tasks = traceEvents.filter(({ name, pid, tid, tdur }) => name.endsWith("RunTask") && tdur && threads.includes(`${pid} ${tid}`));
  assert.ok(tasks.length > 10, "the trace has the tasks of the page");
  return tasks.map(({ tdur }) => tdur).sort((a, b) => b - a)[2] / 1000;
}

flow("9: at 10,000 events a second the page stays quick and counts what it left out", async (open, t) => {
  await events("StreamService/Create", { config: { name: "clicks", durability: "DURABILITY_MEMORY", eventsMax: 1e6 } });
  const page = await open("#/streams/clicks");
  await fill(page, "Filter", "subject = ");
  await shows(page, "[role=alert]", /filter/i);
  await fill(page, "Filter", "subject = 'eu'");
  await shows(page, ".empty", /^Waiting for an event that matches/);
  await publish("clicks", [event("first"), event("elsewhere", "us")]);
  await row(page, "Events", "first");

  const counted = (total) => until(`the page to account for ${total} events`, async () => {
    const [received, leftOut = 0] = (await page.$eval(".counted", (e) => e.textContent)).replaceAll(",", "").match(/\d+/g).map(Number);
    return received + leftOut === total && leftOut > received;
  });
  const ms = await longestTaskMs(page, async () => {
    for (let n = 0; n < 30; n++) {
      await all([pause(100), n % 10 === 5 && page.keyboard.press("Tab"),
        publish("clicks", [...Array.from({ length: 1000 }, (_, i) => event(`{"amount":${i}}`)), event("elsewhere", "us")])]);
    }
    await counted(30001);
  });
  t.diagnostic(`the longest task took ${ms} ms`);
  // Beside other tests, the same work takes more processor time.
  assert.ok(ms < (process.env.DRAFT_ALL === "1" ? 100 : 300), `a key press would wait ${ms} ms`);
  await row(page, "Events", /more matched$/);
  const shown = await rows(page, "Events");
  assert.ok(shown.length <= 50 && !shown.flat().includes("elsewhere"));

  await press(page, "Pause");
  await shows(page, ".state", /^paused$/);
  await publish("clicks", [event("while paused")]);
  await press(page, "Resume");
  await counted(30002);
});

flow("streams: stored events are read in pages, and strangers' text stays text", async (open) => {
  const stream = "payments";
  await events("StreamService/Create", { config: { name: stream, description: hostile(255), takes: [{ type: "payment.>" }] } });
  await events("GroupService/Create", { config: { stream, name: "audit" } });
  await publish(stream, Array.from({ length: 51 }, (_, n) => event(`{"amount":${n + 1}}`)));
  await publish(stream, [
    event(undefined, "eu", { binaryData: "AAEC/w==" }),
    event(hostile(900000), hostile(20000), { id: hostile(20000), type: hostile(20000), source: `/${"W".repeat(20000)}`,
      attributes: { note: { ceString: MARKUP } } })]);
  const page = await open("#/streams");
  await row(page, "Streams", /^payments<img/, "53");
  await row(page, "Groups", "payments/audit", "53");
  await look(page, "streams");

  await press(page, stream);
  await press(page, "Stored");
  await row(page, "Events", '{"amount":1}');
  await press(page, "Next");
  await row(page, "Events", "4 bytes: 00 01 02 ff");
  assert.equal((await rows(page, "Events")).length, 3);
  await fill(page, "From", "47");
  await row(page, "Events", '{"amount":47}');
  await look(page, "stream");
  assert.equal((await shell(`${await page.$eval("main > .same code", (e) => e.textContent)} -o json`)).trim().split("\n").length, 7);
  await press(page, "Event 53");
  await shows(page, "dialog button", /^Show all 900,000 characters$/);
  await look(page, "event");
});

flow("10: one dead letter is replayed, then some, then all; the group receives them", async (open) => {
  const traced = { attributes: { traceparent: { ceString: `00-${TRACE}-b7ad6b7169203331-01` } } };
  await withDeadLetters("orders", [event("a", "eu", traced), ...[..."bcd"].map((data) => event(data)), event(hostile(500000), "eu", { type: hostile(2000) })],
    { description: hostile(255), filters: [{ sql: `subject <> '${MARKUP}'` }, { prefix: { values: { source: "/shop" } } }] });
  const page = await open("#/streams/orders");
  await press(page, "5 dead letters");
  await row(page, "Dead letters", /^card declined.*a$/, "1", TRACE.slice(0, 8));
  await row(page, "Dead letters", startsWithMarkup);
  await look(page, "group");

  await press(page, "Replay dead letter 2");
  await shows(page, "dialog code", ["dctl dlq replay orders/billing 2"]);
  await press(page, "Replay");
  assert.deepEqual(await take("orders", "billing", 1), ["b"]);
  await closed(page);
  for (const n of [4, 1]) await press(page, `Select dead letter ${n}`);
  await press(page, "Replay 2 selected");
  await press(page, "Replay");
  assert.deepEqual(await take("orders", "billing", 2), ["a", "d"]);
  await shows(page, '[aria-label="Dead letters"] button.link', ["3", "5"]);
  await closed(page);
  await press(page, "Replay all");
  await press(page, "Replay");
  assert.deepEqual(await take("orders", "billing", 2), [hostile(500000), "c"]);
  await shows(page, '[data-title="Dead letters"] .empty', /^None/);

  await closed(page);
  await press(page, "Move…");
  await fill(page, "Place", "yesterday");
  await press(page, "Move");
  await shows(page, "dialog [role=alert]", /^A place is/);
  await fill(page, "Place", "3");
  await press(page, "Move");
  await closed(page);
  assert.deepEqual(await take("orders", "billing", 1, () => ({ kind: "TERM" })), ["c"]);

  await press(page, "Delete all");
  assert.deepEqual(await take("orders", "billing", 1, () => ({ kind: "TERM" })), ["d"]);
  await fill(page, "confirm", "billing");
  await press(page, "Delete");
  await closed(page);
  await shows(page, '[aria-label="Dead letters"] .soft .mono', ["d"]); // it came after the question
});

// ---- Routes ----

async function addRoute(route) {
  const answer = await call("fuse", "core.control_plane.networking.v1.NetworkingService/AddRoute", { route: { targets: [{ service: "shop" }], ...route } });
  assert.equal(answer.code, "OK", answer.problems);
  return answer.version;
}

async function addShopRoutes() {
  const host = "shop.example.com";
  await addRoute({ name: "shop-all", match: { host, prefix: "/" }, compress: true });
  await addRoute({ name: "shop-api", match: { host, prefix: "/api/" }, timeout: "2s", requestHeaders: { set: { "x-team": MARKUP } } });
  await addRoute({ name: "beta", match: { host, prefix: "/api/", headerMatches: [{ name: "x-beta", value: { present: true } }] },
    targets: [{ service: "shop", weight: 90 }, { service: "billing", weight: 10 }] });
}

flow("11: explain names the winner and why the others lose; a header changes the winner", async (open) => {
  await addShopRoutes();
  await addRoute({ name: "W".repeat(128), targets: [], respond: { status: 418, body: hostile(4096) },
    match: { host: "odd.example.com", headerMatches: [{ name: "x-odd", value: { exact: hostile(500), invert: true } }] } });
  const page = await open("#/routes");
  await row(page, "Routes", "beta", "prefix /api/, header x-beta is present", "shop 90 %, billing 10 %");
  await row(page, "Routes", "shop-api", "timeoutrequest headers");
  await row(page, "Proxies", "haproxy", "in sync");
  await fill(page, "URL", "http://odd.example.com");
  await shows(page, ".outcome", /The proxy answers with 418: <img/);
  await fill(page, "URL", "http://shop.example.com:8080/api/orders");
  await row(page, "Verdicts", "shop-api", "wins");
  await row(page, "Verdicts", "shop-all", "comes later", /'\/api\/' is longer than '\/'/);
  await row(page, "Verdicts", "beta", "no match", /'x-beta' is absent/);
  await row(page, "Targets", "shop", "100 %", "usable");
  await look(page, "routes");

  await press(page, "Add a header");
  await fill(page, "Header 1", "x-beta: on");
  await press(page, "Add a header");
  await fill(page, "Header 2", "Authorization: Bearer hunter2");
  await shows(page, ".outcome", ["beta takes it."]);
  await shows(page, ".card .same code", /hunter2/);
  assert.match(await shell(await page.$eval(".card .same code", (e) => e.textContent)), /^winner +beta/);
  assert.doesNotMatch(page.url(), /hunter2/);
  await page.reload();
  await shows(page, ".outcome", ["beta takes it."]);
});

flow("routes: an authorization server is shown with its state", async (open) => {
  const route = { name: "admin", match: { prefix: "/admin" } };
  await addRoute({ ...route, externalAuth: { service: "gate" } });
  const page = await open("#/routes?url=/admin");
  await shows(page, ".outcome", /^admin takes it, but its authorization server has no usable instance\./);
  await shows(page, ".outcome", /can be avoided: with another host/);
  await press(page, "admin");
  await shows(page, ".title .state", ["no usable authorization server"]);
  await row(page, "Authorization server", "gate", "no instance");
  await addRoute({ ...route, externalAuth: { service: "billing" } });
  await row(page, "Authorization server", "billing", "usable");
  await dctl("routes", "delete", "admin");
});

flow("12: a quarantined route shows the proxy's words, and rolling back ends the quarantine", async (open) => {
  const route = { name: "checkout", match: { path: "/checkout" }, prefixRewrite: `/${SPEAK}`, timeout: "20s" };
  const good = await addRoute(route);
  const page = await open("#/routes");
  await row(page, "Routes", "checkout", "in force");
  await addRoute({ ...route, timeout: "0.2s", match: { ...route.match, headers: { key: "x-poison", value: hostile(200) } } });
  await row(page, "Routes", "checkout", "quarantined");
  await press(page, "haproxy");
  await shows(page, "dialog .notice", /poison: not with me <img/);
  await page.keyboard.press("Escape");
  await press(page, "checkout");
  await shows(page, "[role=alert]", /is quarantined for the group haproxy.*haproxy said:.*poison: not with me <img/s);
  await row(page, "Differences", "timeout", '"20s"', '"0.200s"');
  await look(page, "route");

  await press(page, `Roll back to v${good}`);
  await shows(page, "dialog td ins", /^"20s"$/);
  await press(page, "Roll back");
  await shows(page, ".title .state", ["in force"]);
  await until("the route at the entry port", () => post(`${entry}/checkout`, {}).catch(() => false));
  await row(page, "History", new RegExp(`^rolled back to v${good}`));
  assert.deepEqual(JSON.parse(await dctl("routes", "get", "checkout", "-o", "json")).status.quarantines, []);
});

flow("routes: the editor checks while one types and overwrites nobody; a deleted route comes back", async (open) => {
  const route = { name: "docs", match: { prefix: "/docs" }, targets: [{ service: "shop" }] };
  const page = await open("#/routes");
  await press(page, "Add a route…");
  await fill(page, "Route as JSON", JSON.stringify({ ...route, match: { regex: "(" } }));
  await shows(page, "dialog [role=alert]", /^match.regex/);
  await fill(page, "Route as JSON", JSON.stringify({ ...route, match: { prefx: "/docs" } }));
  await shows(page, "dialog .notice", /prefx/);
  await fill(page, "Route as JSON", JSON.stringify(route));
  await press(page, "Save");
  await press(page, "docs");

  await press(page, "Edit…");
  await fill(page, "Route as JSON", JSON.stringify({ ...route, priority: 1 }));
  const theirs = await addRoute({ ...route, priority: 2 });
  await press(page, "Save");
  await shows(page, "dialog [role=alert]", /^Nothing was saved/);
  await press(page, "Cancel");
  await shows(page, ".heading .note", new RegExp(`^v${theirs},`));
  await press(page, "Delete…");
  await fill(page, "confirm", "docs");
  await press(page, "Delete");
  await shows(page, ".title .state", ["deleted"]);
  await press(page, `Roll back to v${theirs}`);
  await press(page, "Roll back");
  await shows(page, ".title .state", ["in force"]);

  await press(page, "Edit…");
  await fill(page, "Route as JSON", JSON.stringify({ ...route, priority: 3, enableHttp2: true }));
  await shows(page, "dialog code", /"priority": ?3/);
  await shell(await page.$eval("dialog code", (e) => e.textContent));
  await row(page, "Differences", "priority", "2", "3");
});

flow("18: dead letters are replayed and a request is explained with the keyboard alone", async (open) => {
  await all([withDeadLetters("returns", [..."abc"].map((data) => event(data))), addShopRoutes()]);
  const page = await open("#/streams");
  async function enter(text) {
    await tabTo(page, text);
    await page.keyboard.press("Enter");
  }
  await enter("returns/billing");
  for (const [control, data] of [["Replay dead letter 1", ["a"]], ["Replay all", ["b", "c"]]]) {
    await enter(control);
    await enter("Replay");
    assert.deepEqual(await take("returns", "billing", data.length), data);
    await closed(page);
  }
  await page.keyboard.type("gr");
  await tabTo(page, "URL");
  await page.keyboard.type("shop.example.com/api/");
  await shows(page, ".outcome", ["shop-api takes it."]);
  await enter("Add a header");
  await page.keyboard.type("x-beta: 1");
  await shows(page, ".outcome", ["beta takes it."]);
});

// ---- Traces ----

// Sends steps of traced_service.c through the entry port to the service shop, as a sampled trace.
async function throughEntry(id, input) {
  await addRoute({ name: "speak", match: { path: "/speak" }, prefixRewrite: `/${SPEAK}` });
  await until("the route at the entry port", () => post(`${entry}/speak`, {}).catch(() => false));
  await post(`${entry}/speak`, { input }, { traceparent: `00-${id}-b7ad6b7169203331-01` });
}

// A span is kept only after its answer has gone out, and a process that is slow to answer is left out.
async function openTrace(open, id, lines) {
  const page = await open(`#/traces/${id}`);
  await until(`${lines} lines`, async () => {
    await page.evaluate(async () => {
      await (await import("./ui.js")).page.view.refresh();
      await new Promise(requestAnimationFrame);
    });
    return (await waterfall(page)).length === lines;
  });
  return page;
}

const waterfall = (page) => page.$$eval(".waterfall tbody tr:not(.details)", (found) => found.map((tr) => {
  const { left, right } = tr.querySelector(".length, .moment").getBoundingClientRect();
  return { text: `${tr.querySelector(".service").textContent}: ${tr.querySelector(".link").textContent}`, left, right };
}));

flow("13: a call through the entry port is one waterfall, with its attempts and log records", async (open) => {
  const markup = MARKUP.replaceAll(" ", "/");
  await throughEntry(TRACE, `wait 10;span ${markup};retry billing wait 30;once;log card_service_is_slow;span charge;wait 80;log ${markup}${"W".repeat(3000)}`);
  const page = await openTrace(open, TRACE, 10);
  await shows(page, ".waterfall .state", /^UNAVAILABLE$/);
  const lines = await waterfall(page);
  assert.deepEqual(lines.map(({ text }) => text.slice(0, 45)), [
    "shop: EchoService.Speak", `shop: ${markup}`, "shop: → EchoService.Speak",
    "shop: attempt 1", "billing: EchoService.Speak",
    "shop: attempt 2", "billing: EchoService.Speak", "billing: card_service_is_slow", "billing: charge", `billing: ${markup}WWWWWWWW`]);
  assert.ok(lines[3].right <= lines[5].left + 2 && lines[3].left < lines[5].left, "the second attempt follows the first");
  await press(page, "attempt 1");
  await shows(page, ".details dt", /^server.address$/);
  await look(page, "trace");
  await press(page, "What is inside attempt 2");
  await shows(page, ".waterfall .record", []);

  await press(page, "Traces");
  await press(page, "Failed");
  await fill(page, "Service", "billing");
  await row(page, "Traces", "EchoService.Speak", "UNAVAILABLE");
  await fill(page, "Service", "");
  await press(page, "Newest");
  await fill(page, "Name contains", "Speak");
  await fill(page, "At least", "10");
  await row(page, "Traces", "EchoService.Speak", "OK, 2 spans failed", "shop, billing");
  await look(page, "traces");
  await fill(page, "Go to", "f".repeat(32));
  await shows(page, ".empty", /^No process that answered has this trace/);
});

flow("traces: a filter that applies while the screen is being left does not bring it back", async (open) => {
  const page = await open("#/traces");
  await shows(page, "h1", ["Traces"]);
  const wanted = `#/traces/${"e".repeat(32)}`;
  const reached = await page.evaluate(async (hash) => {
    const { view } = (await import("./ui.js")).page;
    location.hash = hash;
    view.set({ name: "Speak" }); // as the timer of typing may, before the event hashchange
    return location.hash;
  }, wanted);
  assert.equal(reached, wanted);
  await shows(page, ".empty", /^No process that answered has this trace/);
});

flow("14: with one clock 5 s ahead the spans are in order, and the page names the difference", async (open, t) => {
  const ahead = await start("traced_service", ["--service.name=ahead"],
    { LD_PRELOAD: "/usr/$LIB/faketime/libfaketimeMT.so.1", FAKETIME: "+5s", FAKETIME_DONT_FAKE_MONOTONIC: "1" });
  t.after(ahead.stop);
  await registered("ahead");
  const id = "14".repeat(16);
  await throughEntry(id, "call ahead wait 50;log half_way;wait 50");
  const page = await openTrace(open, id, 5);
  // The correction is exact to half the time that the call spent on its way.
  await shows(page, ".notice strong", /^The clock of ahead at \S+ is [3-7](\.\d)? s ahead\.$/);
  const [, , attempt, server, record] = await waterfall(page);
  assert.deepEqual([server.text, record.text], ["ahead: EchoService.Speak", "ahead: half_way"]);
  assert.ok(attempt.left <= server.left && server.right <= attempt.right + 2, "the server's span lies in its caller's");
  assert.ok(server.left < record.right && record.left < server.right, "and its log record in it");
});

// In the page: the clock stands still, and the overview has 256 processes. The list's calls are counted.
function withManyProcesses() {
  const { fetch: real, setTimeout: later } = window;
  Object.assign(window, { asked: [], now: 0, timers: [] });
  performance.now = () => window.now;
  window.setTimeout = (run, ms) => ms === 500 ? -window.timers.push(run) : later(run, ms);
  const cancel = window.clearTimeout;
  window.clearTimeout = (id) => id < 0 ? window.timers[-id - 1] = () => {} : cancel(id);
  window.fetch = async (url, options) => {
    if (String(url).endsWith("/Overview")) return Response.json({ services: [{ name: "many", instances: 256, healthy: 256 }] });
    if (String(url).endsWith("/Traces")) window.asked.push(JSON.parse(options.body).spans.method ?? "");
    return real(url, options);
  };
}

flow("traces: many processes are asked rarely, and not for each key that is typed", async (open) => {
  const page = await open("#/traces", { prepare: withManyProcesses });
  const askedAfter = (ms) => page.evaluate(async (now) => {
    await (await import("./platform.js")).platform.refresh();
    window.now = now;
    window.timers.splice(0).forEach((run) => run());
    await (await import("./ui.js")).page.view.refresh();
    return window.asked;
  }, ms);
  await shows(page, "h1", ["Traces"]);
  assert.deepEqual(await askedAfter(60000), [""]);
  assert.deepEqual(await askedAfter(64000), ["", ""]);
  await fill(page, "Name contains", "S");
  await page.keyboard.type("peak");
  assert.deepEqual(await askedAfter(64000), ["", "", "Speak"]);
});

flow("traces: deep chains and circles of parents are arranged, and a clock that is behind is corrected", async (open) => {
  const page = await open("#/traces/none");
  await shows(page, "[role=alert]", ["A trace id has 32 hexadecimal digits."]);
  assert.deepEqual(await page.evaluate(async () => {
    const { arrange } = await import(new URL("screens/trace_tree.js", location.href));
    const id = (n) => btoa(String(n).padStart(8));
    const span = (n, parent, fromMs = 0, toMs = 1, kind = "INTERNAL") => ({ spanId: id(n), parentSpanId: id(parent), kind: `SPAN_KIND_${kind}`,
      startTimeUnixNano: `${1e12 + fromMs}000000`, endTimeUnixNano: `${1e12 + toMs}000000` });
    const deep = arrange([{ spans: Array.from({ length: 20000 }, (_, n) => span(n + 1, n)) }]);
    const circle = arrange([{ spans: [span(1, 2), span(2, 1), span(3, 3)], records: ["no JSON"] }]);
    const behind = arrange([{ spans: [span(1, 0, 0, 100, "CLIENT")] }, { spans: [span(2, 1, -4990, -4910, "SERVER")] }]);
    return [deep.items.at(-1).depth, circle.items.map(({ depth }) => depth), circle.loose[0].message,
      String([...behind.clocks.values()]), String(behind.lengthNs)];
  }), [19999, [0, 1, 0], "no JSON", "-5000000000", "100000000"]);
});

// ---- Jobs and Queries ----

async function makeDeadJob(draco) {
  const hub = (method, request) => post(`http://127.0.0.1:${draco.http}/draft.extensions.v1.${method}`, request);
  const versions = [{ version: "1.0", releaseNotes: hostile(16000), profiles: [{ name: "default", executionModel: "agent/v1", attempts: 1 }] }];
  await hub("ExtensionService/Publish", { name: MARKUP.padEnd(128, "w"), category: hostile(128), publisherName: hostile(128), description: hostile(16000), versions });
  const pdf = await hub("ExtensionService/Publish", { name: "pdf", category: "documents", publisherName: "Acme", description: "Makes a PDF of a document.", versions });
  const create = () => hub("ExecutionService/Create", { extensionId: pdf.id, extensionVersionId: pdf.versions[0].id });
  let executionId;
  for (const report of [{ status: "Succeeded", statusMessage: hostile(1000) }, { status: "Queued", statusMessage: "no space left on device" }]) {
    ({ executionId } = await create());
    const [{ statusUpdateKey }] = (await hub("AgentService/Take", { agent: hostile(128), extensions: [pdf.id] })).jobs;
    await hub("ExecutionService/Report", { executionId, statusUpdateKey, ...report });
  }
  await create();
  return executionId.slice(-8);
}

flow("17: a dead job is retried, and rows of a query change live; without the services there are no such screens", async (open, t) => {
  const page = await open("#/streams");
  await shows(page, ".tools .state", /./);
  const screens = () => page.$$eval(".top nav a", (links) => links.map((link) => link.textContent).filter((text) => /Jobs|Queries|Traces/.test(text)));
  assert.deepEqual(await screens(), ["Traces"]);
  const [draco, drasi] = await all([start("draco"), start("drasi")]);
  t.after(() => all([draco.stop(), drasi.stop()]));

  const id = await makeDeadJob(draco);
  await press(page, "Jobs", ".top");
  await row(page, "Dead letters", id, "pdf", "Failed", /no space left/);
  await until("the counts", async () => (await row(page, "Catalog", "pdf")).slice(1, 4).join() === "1,0,1");
  await look(page, "jobs");
  await press(page, id);
  await shows(page, "[role=alert]", /^Dead letter: .*no space left/);
  await press(page, `Retry ${id}`);
  await press(page, "Retry");
  await shows(page, ".title .state", ["Queued"]);
  await press(page, "pdf");
  await row(page, "Versions", "1.0", startsWithMarkup);
  await look(page, "extension");

  const push = (nodes) => post(`http://127.0.0.1:${drasi.http}/sources/depot/events/batch`, Object.entries(nodes).map(([order, properties]) =>
    ({ operation: "update", element: { type: "node", id: order, labels: ["Order"], properties: { id: Number(order), ...properties } } })));
  await call("drasi", "draft.queries.v1.ResourceService/Apply", { resources: [
    { source: { name: "depot", kind: "Push" } },
    { continuousQuery: { name: "waiting", sources: { subscriptions: [{ id: "depot" }] },
      query: `MATCH (o:Order)\nWHERE o.minutes > 10\nRETURN o.id AS orderId, o.driver AS driver, o.minutes AS \`${MARKUP}\`` } },
    { reaction: { name: "log", kind: "Log", queries: { waiting: "" } } }] });
  await push({ 16: { driver: hostile(50000), minutes: 11 }, 17: { driver: "Kim", minutes: 12 }, 18: { driver: "Lee", minutes: 14 } });
  await press(page, "Queries", ".top");
  await row(page, "Rows of the query", "17", "Kim", "12");
  await push({ 17: { driver: "Kim", minutes: 13 }, 18: { driver: "Lee", minutes: 0 }, 19: { driver: "Sam", minutes: 20 } });
  await row(page, "Changes", "added", /^orderId=19 +driver=Sam/);
  await row(page, "Changes", "updated", /12 → 13$/);
  await until("the new rows", async () =>
    (await rows(page, "Rows of the query")).map(([order, , minutes]) => `${order} ${minutes}`).sort().join() === "16 11,17 13,19 20");
  await look(page, "queries");
  await press(page, "Copy to the editor");
  await press(page, "Try");
  await row(page, "Rows of the tried query", "19", "Sam");
  await look(page, "query-editor");
});

flow("jobs and queries: a service that does not accept the console says so", async (open, t) => {
  const guarded = await all(["draco", "drasi"].map((name) => start(name, ["--service.network.operator_loopback=never"])));
  t.after(() => all(guarded.map((service) => service.stop())));
  for (const [screen, name] of [["jobs", "draco"], ["queries", "drasi"]]) {
    await shows(await open(`#/${screen}`), "[role=alert]", new RegExp(`^Not allowed: ${name} does not accept the console.*service.network.operators`, "s"));
  }
});
