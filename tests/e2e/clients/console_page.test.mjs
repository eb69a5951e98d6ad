// The console's frame and its screens Overview, Services, Key-value, Cluster and Access, in a real
// browser. The flows share one platform; the last one stops Blueprint. Each `inspect` runs axe-core.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { join } from "node:path";
import { all, call, closed, dctl, fill, flow, go, inspect, MARKUP, platform, press, row, rows, shell, shows, start, tabTo, texts, until,
  usePlatform } from "./console_harness.mjs";

const KEY_VALUE = "core.registry.key_value.v1.KeyValueService";
const TEXT = "core.registry.key_value.v1.Value";
const SECRET = "open-sesame";
const LIMITS = (max) => `{\n  "currency": "EUR",\n  "max": ${max},\n  "review": true\n}`;

let echo;
usePlatform({ nodes: 3, blueprint: ["--blueprint.registry.ttl=8s", "--blueprint.registry.interval=2s"] }, async () => {
  [echo] = await all([start("echo", [`--service.tracing.headers=authorization=${SECRET}`]), start("catalyst"), start("fuse")]);
});

const record = (key, kind = TEXT) => `#/records/${kind}/${encodeURIComponent(key)}`;
const stored = (key) => dctl("kv", "get", key, "--raw");
const speak = (input) => fetch(`http://127.0.0.1:${echo.http}/examples.echo.v1.EchoService/Speak`,
  { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ input }) }).then((answer) => answer.json());
const shownCommand = async (page, within = "dialog") => (await texts(page, `${within} .same code`))[0];

const openInstance = async (page) => press(page, (await row(page, "Instances", "healthy"))[0]);

// In the page: polls never repeat, so only a stream can bring news.
function withoutPolls() {
  const later = window.setTimeout;
  window.setTimeout = (run, ms) => ms >= 2000 ? 0 : later(run, ms);
}

flow("1: the overview shows all services as healthy, and no screen of a service that is absent", async (open) => {
  const page = await open("");
  await row(page, "Services", "blueprint", "3 of 3 healthy");
  for (const name of ["catalyst", "echo", "fuse"]) await row(page, "Services", name, "1 of 1 healthy");
  await shows(page, ".verdict .state", ["All is well"]);
  assert.ok(!(await texts(page, ".top nav a")).some((title) => ["Jobs", "Queries"].includes(title)));
  await press(page, "blueprint");
  await row(page, "Instances", "n2", "healthy", /MiB$/);
  await inspect(page, "service");
});

flow("3: a change by dctl appears by the stream, with user and host", async (open) => {
  await dctl("kv", "set", "shop/owner", "kim");
  const page = await open("#/records?prefix=shop/", { prepare: withoutPolls });
  await row(page, "Records", "shop/owner", "kim");
  await page.keyboard.press("j");
  await page.evaluate(() => getSelection().selectAllChildren(document.activeElement.cells[1]));
  await dctl("kv", "set", "shop/currency", "EUR");
  const [, , , actor] = await row(page, "Records", "shop/currency", "EUR");
  assert.match(actor, new RegExp(`^\\S+@${hostname()}`));
  // The new row came above the one with the focus and the selection.
  assert.deepEqual(await page.evaluate(() => [document.activeElement.cells[0].textContent, String(getSelection())]), ["shop/owner", "kim"]);
  await inspect(page, "records");
});

flow("4, 18: with the keyboard alone, a person finds a record, compares two versions and undoes the change", async (open) => {
  for (const max of [5, 500, 50]) await dctl("kv", "set", "shop/limits", LIMITS(max));
  const page = await open("");
  await row(page, "Changes", "changed shop/limits", "max: 500 → 50");
  await page.keyboard.press("/");
  await page.keyboard.type("shop/li");
  await shows(page, ".hits [aria-selected=true] span", ["shop/limits", "record, Text"]);
  await inspect(page, "search");
  await page.keyboard.press("Enter");
  await shows(page, ".diff :is(del, ins)", ['-  "max": 500,', '+  "max": 50,']);
  await tabTo(page, "Compare with");
  await page.keyboard.press("ArrowDown");
  await shows(page, ".diff mark", ["5", "50"]);
  await inspect(page, "record");
  await tabTo(page, "Undo");
  await page.keyboard.press("Enter");
  await shows(page, "dialog .diff mark", ["50", "500"]);
  await page.keyboard.press("Enter");
  await row(page, "History", "version 4");
  await closed(page);
  assert.equal(await stored("shop/limits"), LIMITS(500));

  await page.keyboard.type("gv");
  await row(page, "Records", "shop/limits");
  await page.keyboard.type("jjk");
  const [[first]] = await rows(page, "Records");
  await page.keyboard.press("Enter");
  await shows(page, "h1", [first]);
  await page.keyboard.press("?");
  await tabTo(page, "Use these keys");
  await page.keyboard.press("Space");
  await page.keyboard.press("Escape");
  await page.keyboard.type("go");
  assert.equal(await page.evaluate(() => (localStorage.clear(), location.hash)), record(first));
});

flow("5: if somebody else changes the record first, undo changes nothing and shows the newer value", async (open) => {
  for (const value of ["red", "green"]) await dctl("kv", "set", "shop/colour", value);
  const page = await open(record("shop/colour"));
  await press(page, "Undo");
  await dctl("kv", "set", "shop/colour", "blue");
  await press(page, "Restore");
  await shows(page, "dialog [role=alert]", /^Nothing was changed: somebody else/);
  await shows(page, "dialog .newer pre", ["blue"]);
  assert.equal(await stored("shop/colour"), "blue");
  await inspect(page, "undo-refused");
});

flow("undo keeps the fields that no running service describes, and an edit that would drop them is refused", async (open) => {
  const kind = "examples.echo.v1.SpeakRequest";
  const older = btoa("\x0a\x03one\x78\x01"); // with a field 15
  for (const bytes of [older, btoa("\x0a\x03two")]) {
    await call("blueprint", `${KEY_VALUE}/Set`, { key: "typed", value: { "@type": `type.googleapis.com/${kind}`, "@bytes": bytes } });
  }
  const page = await open(record("typed", kind));
  await shows(page, "pre", /"input": "two"/);
  await press(page, "Undo");
  const undo = await until("the command", () => shownCommand(page));
  await press(page, "Restore");
  await row(page, "History", "version 3");
  await shell(undo.replace(/kv set typed (.*) --expect \d+/, "kv set 'typed copy' $1"));
  assert.equal(await dctl("kv", "get", "typed copy", "--raw", "--type", kind), atob(older));
  await press(page, "Edit");
  const refusal = /^This record cannot be edited here: field 15 of 'examples.echo.v1.SpeakRequest'/;
  await shows(page, "dialog [role=status]", refusal);
  await shows(page, "dialog .same", []);
  await fill(page, "Value", '{"input": "three"}');
  await press(page, "Save");
  await shows(page, "dialog [role=alert]", refusal);
  const { value } = await call("blueprint", `${KEY_VALUE}/Get`, { key: "typed", value: { "@type": `type.googleapis.com/${kind}` } }, { "draft-any-as-bytes": "1" });
  assert.equal(value.value, older);

  await press(page, "Cancel");
  await press(page, "Undo");
  await press(page, "Restore");
  await row(page, "History", "version 4");
  await press(page, "Edit");
  await fill(page, "Value", '{"input": "three"}');
  await shows(page, "dialog .same code", /^dctl kv set typed .*three/);
  await press(page, "Save");
  await row(page, "History", "version 5");
  await shows(page, "main pre", /"input": "three"/);
});

flow("a rollback does not overwrite a change that its dialog has not shown", async (open) => {
  const add = (prefix) => dctl("routes", "add", "help", "--prefix", prefix, "--service", "echo");
  for (const prefix of ["/a", "/b"]) await add(prefix);
  const page = await open("#/routes/help");
  await press(page, "Roll back");
  await shows(page, "dialog td ins", /\/a/);
  await add("/c");
  await press(page, "Roll back");
  await shows(page, "dialog [role=alert]", /^Nothing was changed: somebody else/);
  await shows(page, "dialog .newer strong", new RegExp(`@${hostname()}.* has changed the route$`));
  await assert.rejects(shell(await shownCommand(page)), /is at version/);
  assert.match(await dctl("routes", "get", "help", "-o", "json"), /"\/c"/);
  await press(page, (await texts(page, "dialog .newer button"))[0]);
  await shows(page, "dialog td del", /\/c/);
  await press(page, "Roll back");
  await closed(page);
  assert.match(await dctl("routes", "get", "help", "-o", "json"), /"\/a"/);
  await dctl("routes", "delete", "help");
});

flow("6: a deleted record comes back, and the list as of an earlier time equals dctl kv list --at", async (open) => {
  await dctl("kv", "set", "old/a", "1");
  await dctl("kv", "set", "old/b", "2");
  const { meta } = await call("blueprint", `${KEY_VALUE}/Get`, { key: "old/b", value: { "@type": `type.googleapis.com/${TEXT}` } });
  const page = await open(record("old/a"));
  await press(page, "Delete");
  await page.keyboard.press("Enter"); // without the name, nothing happens
  await fill(page, "confirm", "old/a");
  await press(page, "Delete");
  await row(page, "History", "deleted");
  await assert.rejects(stored("old/a"), { code: 3 });
  await dctl("kv", "set", "old/b", "3");
  await dctl("kv", "set", "old/c", "4");

  await go(page, `#/records?prefix=old/&at=${meta.time}`);
  await shows(page, "[aria-label=Records] td:nth-child(-n+2)", ["old/a", "1", "old/b", "2"]);
  const line = await shownCommand(page, "main");
  assert.equal(line, `dctl kv list old/ --at ${meta.revision}`);
  assert.equal(await shell(`${line} --keys`), "KEY\nold/a\nold/b\n");
  await press(page, "Back to now");
  await shows(page, "[aria-label=Records] td:nth-child(-n+2)", ["old/b", "3", "old/c", "4"]);

  await press(page, "old/a", "[aria-label=Changes]");
  await press(page, "Bring back");
  await press(page, "Restore");
  await shows(page, "pre", ["1"]);
  assert.equal(await stored("old/a"), "1");
});

flow("7: values with HTML, of an unknown type and of a megabyte are shown as text", async (open) => {
  const large = `${MARKUP}\n`.repeat(34000);
  writeFileSync(join(platform.dir, "large"), large);
  await dctl("kv", "set", `text/${MARKUP}`, `<script>alert(1)</script>${MARKUP}`);
  await dctl("kv", "set", "text/large", "small");
  await dctl("kv", "set", "text/large", "@large");
  const unknown = (bytes) => ({ key: "thing", value: { "@type": "type.googleapis.com/acme.Unknown", "@bytes": btoa(bytes) } });
  for (const bytes of ["\x0a\x03one", "\x0a\x03two"]) await call("blueprint", `${KEY_VALUE}/Set`, unknown(bytes));

  const page = await open("");
  const onlyText = async () => assert.equal(await page.$("body :is(img, script)"), null);
  await row(page, "Changes", `created text/${MARKUP}`);
  await onlyText();
  await press(page, `text/${MARKUP}`);
  await shows(page, "h1, pre", [`text/${MARKUP}`, `<script>alert(1)</script>${MARKUP}`]);
  await onlyText();
  await go(page, record("text/large"));
  await press(page, `Show all ${large.length.toLocaleString("en")} characters`);
  await page.waitForFunction((length) => document.querySelector("pre").textContent.length === length, {}, large.length);
  await onlyText();
  await go(page, record("thing", "acme.Unknown"));
  await shows(page, "h1", ["thing"]);
  await press(page, "Undo");
  await press(page, "Restore");
  await row(page, "History", "version 3");
  await shows(page, "pre", new RegExp(btoa("\x0a\x03one")));
});

flow("the dctl command that a dialog shows does the same, whatever the text", async (open) => {
  const page = await open("#/records");
  await press(page, "New record");
  for (const [key, value] of [["odd/it's $HOME", "`id` \"a\" \\n !x"], ["-odd", "@large"], ["odd/lines", "a'\n\tb\\\n"]]) {
    await fill(page, "Key", key);
    await fill(page, "Value", value);
    await page.evaluate(() => new Promise(requestAnimationFrame));
    await shell(await shownCommand(page));
    assert.equal(await shell('dctl kv get --raw -- "$1"', key), value);
  }
  await press(page, "Create");
  await shows(page, "dialog [role=alert]", ["Nothing was changed: the record exists."]);
  await fill(page, "Key", "odd/new");
  await press(page, "Create");
  await press(page, "Edit");
  await fill(page, "Value", "edited");
  await press(page, "Save");
  await row(page, "History", "version 2");
  assert.equal(await stored("odd/new"), "edited");
  await press(page, "Undo");
  await shell(await shownCommand(page));
  assert.equal(await stored("odd/new"), "a'\n\tb\\\n");
});

flow("8: a log level set on the page changes the log and appears among the changes; secrets are ***", async (open) => {
  const page = await open("#/services/echo");
  await openInstance(page);
  await shows(page, "h1", /^echo \w+/);
  await row(page, "Changes", /echo \w+ joined/, "itself");
  await inspect(page, "instance");
  await press(page, "Log");
  await press(page, "Set log level");
  await fill(page, "Level", "debug");
  assert.doesNotMatch(echo.log(), /"level":"debug"/);
  await press(page, "Set");
  await shows(page, ".toast", ["The log level of all modules is debug."]);
  await speak(MARKUP);
  await row(page, "Log", "debug");
  await until("a debug record in the output", () => echo.log().includes('"level":"debug"'));
  await inspect(page, "log");
  await press(page, "Requests");
  await until("a sampled call", async () => (await speak("hello"), await rows(page, "Requests")).some(([name]) => name.includes("Speak")));
  await inspect(page, "requests");
  await press(page, "Calls to");
  await row(page, "Calls to", `127.0.0.1:${platform.nodes[0].rpc}`);
  await press(page, "Settings");
  await row(page, "Settings", /^service\.tracing\.headers/, "***");
  assert.ok(!(await page.content()).includes(SECRET));
  await inspect(page, "settings");
  await press(page, "Overview", "header");
  await row(page, "Changes", /^set the log level at echo/, /debug/);
});

flow("2, 24: a killed instance is a finding, on the page as in dctl status and top, until it returns", async (open) => {
  const victim = await start("echo", ["--service.name=shop"]);
  const page = await open("");
  await row(page, "Services", "shop", "1 of 1 healthy");
  await dctl("routes", "add", "till", "--prefix=/till", "--service=shop");
  victim.child.kill("SIGKILL");
  await row(page, "Changes", /^shop \w+ expired$/);
  await shows(page, ".findings .bad h2", /shop/);
  const findingsOf = async (command) => JSON.parse(await dctl(command, "-o", "json").catch((error) => error.stdout)).findings
    .filter(({ cause }) => !cause).map(({ text }) => text);
  await shows(page, ".findings summary", /effect/);
  let lists;
  await until("equal findings", async () => {
    lists = await Promise.all([texts(page, ".findings h2"), findingsOf("status"), findingsOf("top")]);
    return lists[0].length > 0 && new Set(lists.map((list) => String(list.sort()))).size === 1;
  }).catch(() => assert.fail(JSON.stringify(lists)));
  await inspect(page, "overview");
  await start("echo", ["--service.name=shop"]);
  await row(page, "Services", "shop", "1 of 1 healthy");
  await until("the finding to go", async () => !(await texts(page, ".findings .bad h2")).some((text) => text.includes("shop")));
  await dctl("routes", "delete", "till");
});

flow("a backup is told in words", async (open) => {
  const backup = JSON.stringify({ madeS: Math.floor(Date.now() / 1000), periodS: 86400 });
  await dctl("kv", "set", "n1", backup, "--type=draft.machines.v1.Backup");
  const page = await open("");
  await row(page, "Changes", "n1 made a backup");
  await shows(page, ".verdict .note", /last backup/);
});

flow("a schedule is run on the page", async (open) => {
  await dctl("streams", "create", "shop", "--take", "type=invoice.>");
  await start("orders", ["--brokers.catalyst.url=catalyst"]);
  const page = await open("#/services/orders");
  await openInstance(page);
  await press(page, "Schedules");
  await until("a moment without a regular run", async () => {
    await press(page, "Run now: overdue");
    await press(page, "Run");
    await shows(page, ".toast p, dialog .notice", /^overdue has started\.$|a run of 'overdue' is under way/);
    if ((await texts(page, ".toast p")).length > 0) return true;
    await press(page, "Cancel");
    return false;
  });
  await row(page, "Schedules", "overdue", "every 1m", "succeeded");
  await inspect(page, "schedules");
  await press(page, "Summary");
  await row(page, "Calls of operators", "started a schedule", "overdue");
});

flow("16: the leader is changed on the page", async (open) => {
  const page = await open("#/cluster");
  const [follower] = await row(page, "Nodes of blueprint", "follower", "healthy");
  const name = follower.split(" ")[0];
  await row(page, "Machines", name, "votes", "running");
  await press(page, `Make leader of blueprint: ${name}`);
  assert.equal(await shownCommand(page), `dctl cluster transfer ${name}`);
  await press(page, "Make leader");
  await row(page, "Nodes of blueprint", follower, "leader");
  await until("dctl to name the same leader", async () => JSON.parse(await dctl("cluster", "status", "-o", "json")).leader === name);
  await closed(page);
  await inspect(page, "cluster");
});

flow("the Access screen shows the mode, roles, refusals and who changed the rules", async (open) => {
  const page = await open("#/access");
  await shows(page, ".title .state", ["off"]);
  await dctl("access", "role", "grant", "orders", "write", "records", "orders/*");
  await dctl("access", "bind", "orders", "cert:orders.example.com");
  await row(page, "Roles", /^orders/, "write records orders/*", "cert:orders.example.com");
  await row(page, "Changes", "changed the access rules", "bindings: 1 added", new RegExp(`@${hostname()}`));
  await dctl("access", "enable", "--dry-run");
  await shows(page, ".title .state", ["dry run"]);
  await call("blueprint", "draft.access.v1.AccessService/ReportDenials", { denials: [{ caller: "cert:billing", right: "READ_RECORDS", pattern: "prices/*" }] });
  await row(page, "Refusals", "cert:billing", /^read records prices\/\*/);
  await inspect(page, "access");
  for (const line of await texts(page, "[aria-label=Refusals] code")) await shell(line);
  await shows(page, "[data-title=Refusals] .empty", ["Nobody was refused."]);
});

flow("a viewer is offered no change", async (open, t) => {
  await dctl("kv", "set", "shop/motto", "hello");
  const { link } = await call("", "draft.console.v1.ConsoleService/Invite", { name: "kim", role: "viewer" });
  const context = await platform.browser.createBrowserContext();
  t.after(() => context.close());
  const page = await open(link.replace(/^.*?\/\/.*?\//, ""), { context });
  await page.waitForSelector(".user");
  await go(page, record("shop/motto"));
  await shows(page, ".user, .heading [aria-disabled=true]", ["viewer", "Delete", "Edit"]);
  await page.$eval(".heading .primary", (e) => e.click());
  await shows(page, ".toast", ["A viewer cannot change anything."]);
  assert.equal(await page.$("dialog[open]"), null);
});

flow("a browser without a session is told to sign in", async (open) => {
  const page = await open("");
  const session = await page.createCDPSession();
  await session.send("Network.enable");
  await session.send("Network.setExtraHTTPHeaders", { headers: { "x-forwarded-for": "192.0.2.9" } });
  await shows(page, ".top .state, h1", ["Not signed in", "Sign in"]);
  await session.detach();
});

flow("differences are complete and short, and a list in any order keeps its focus", async (open) => {
  const page = await open("");
  const wrong = await page.evaluate(async () => {
    const [{ compare }, { h, render }] = await Promise.all([import("./diff.js"), import("./dom.js")]);
    let seed = 1;
    const random = (n) => (seed = seed * 48271 % 2147483647) % n;
    const list = document.documentElement.appendChild(document.createElement("div"));
    for (let round = 0; round < 300; round++) {
      const before = Array.from({ length: random(12) }, () => "abc"[random(3)]);
      const kept = before.filter(() => random(4) > 0);
      const after = kept.flatMap((line) => random(4) > 0 ? [line] : ["new", line]);
      const lines = compare(before.join("\n"), after.join("\n"));
      const without = (signs) => lines.filter(([sign]) => !signs.includes(sign)).map(([, text]) => text);
      if (`${without("+")}|${without("-")}` !== `${before}|${after}` || without("+-").length !== kept.length) return { before, after, lines };

      const keys = [..."abcdefg"].filter((key) => key === "d" || random(4) > 0).map((key) => [random(100), key]).sort().map(([, key]) => key);
      render(list, keys.map((key) => h("button", { key }, key)));
      if (round === 0) list.children[keys.indexOf("d")].focus();
      if (list.textContent !== keys.join("") || document.activeElement.textContent !== "d") return { keys, shown: list.textContent };
    }
    list.remove();
  });
  assert.equal(wrong, undefined);
});

flow("20: the page can reach no other origin, and an injected script does not run", async (open) => {
  const page = await open("");
  await page.waitForSelector("h1");
  const blocked = await page.evaluate((other) => new Promise((resolve) => {
    const directives = [];
    addEventListener("securitypolicyviolation", function expected(event) {
      event.stopPropagation(); // else the flow fails
      if (directives.push(event.effectiveDirective) < 2) return;
      removeEventListener(event.type, expected, true);
      resolve(directives.sort());
    }, true);
    document.head.append(Object.assign(document.createElement("script"), { textContent: "window.injected = true" }));
    fetch(other, { mode: "no-cors" }).then(() => resolve("fetched"), () => {});
    if (window.injected) resolve("injected");
  }), `http://127.0.0.1:${echo.http}/readyz`);
  assert.deepEqual(blocked, ["connect-src", "script-src-elem"]);
});

flow("21: eight tabs stay up to date, although a browser opens six connections", async (open) => {
  await dctl("kv", "set", "tabs", "before");
  const pages = [];
  for (let n = 0; n < 8; n++) {
    pages.push(await open(record("tabs"), { prepare: withoutPolls }));
    if (n > 0) await pages[n].emulateFocusedPage(true); // it stays visible, like a window of its own
    await shows(pages[n], "pre", ["before"]);
  }
  const first = await pages[0].windowId();
  await platform.browser.setWindowBounds(first, { windowState: "minimized" });
  await until("only the first tab to be hidden", async () =>
    (await Promise.all(pages.map((page) => page.evaluate(() => document.hidden)))).every((hidden, n) => hidden === (n === 0)));
  await dctl("kv", "set", "tabs", "after");
  await Promise.all(pages.slice(1).map((page) => shows(page, "pre", ["after"])));
  await platform.browser.setWindowBounds(first, { windowState: "normal" });
  await pages[0].bringToFront();
  await shows(pages[0], "pre", ["after"]);
});

flow("15: without Blueprint the page says so, and streams and traces still work", async (open) => {
  await dctl("streams", "create", "orders");
  const page = await open("#/cluster");
  await row(page, "Nodes of blueprint", "leader");
  for (const node of platform.nodes) node.child.kill("SIGKILL");
  await shows(page, ".findings .bad h2", /blueprint/i);
  await shows(page, "[data-title=blueprint] .notice", /^Not updated since/);
  await inspect(page, "blueprint-down");
  await press(page, "Streams", "header");
  await row(page, "Streams", "orders");
  await press(page, "Traces", "header");
  await until("a trace", async () => (await speak("still there"), await texts(page, "main td")).some((text) => text.includes("Speak")));
});
