// Draco's page in a real browser.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { exportJWK, generateKeyPair, SignJWT } from "jose";
import { accessible, launch, MARKUP, open, shows } from "./browser.mjs";
import { fill, press, tabTo } from "./console_harness.mjs";
import { service } from "./servers.mjs";

const [CATALOG, DEAD, EXECUTIONS] = ["Catalog", "Dead letters", "Executions"].map((title) => `[data-title="${title}"]`);

let browser, draco, base;
before(async () => {
  draco = await service("draco");
  base = `http://127.0.0.1:${draco.http}/`;
  browser = await launch();
});
after(() => Promise.all([browser?.close(), draco?.stop()]));

async function call(method, message) {
  const answer = await fetch(`${base}draft.extensions.v1.${method}`,
    { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(message) });
  assert.ok(answer.ok, await answer.clone().text());
  return answer.json();
}

const publish = (name) => call("ExtensionService/Publish", { name, description: MARKUP,
  versions: [{ version: "1.0", profiles: [{ name: "default", executionModel: "agent/v1", attempts: 1 }] }] });

test("an execution is followed to its dead letter, which the keyboard alone retries", async (t) => {
  const page = await open(t, browser, base);
  const { id, versions } = await publish("pdf");
  await shows(page, `${CATALOG} td`, ["pdf", "0", "0", "0", "default", "", "", MARKUP]);
  const { executionId } = await call("ExecutionService/Create", { extensionId: id, extensionVersionId: versions[0].id });
  await shows(page, `${EXECUTIONS} td`, /^Queued$/);
  assert.deepEqual(await call("ExecutionService/Count", {}), { counts: [{ extensionId: id, waiting: 1 }] });
  const [{ statusUpdateKey }] = (await call("AgentService/Take", { agent: "a", extensions: [id] })).jobs;
  await call("AgentService/Beat", { agent: "a", running: [{ executionId, attempt: 1 }] });
  const report = (more) => call("ExecutionService/Report", { executionId, statusUpdateKey, ...more });
  await report({ status: "Processing", percentComplete: 40 });
  await shows(page, `${EXECUTIONS} td`, /^Processing 40 %$/);
  assert.deepEqual(await call("ExecutionService/Count", {}), { counts: [{ extensionId: id, running: 1 }] });
  await report({ status: "Queued", statusMessage: MARKUP });
  await shows(page, `${DEAD} td`, /^Failed$/);
  assert.deepEqual(await call("ExecutionService/Count", {}), { counts: [{ extensionId: id, dead: 1 }] });
  await accessible(page);
  assert.equal(await page.$("img"), null);

  await tabTo(page, "Retry");
  await publish("other");
  await shows(page, `${CATALOG} td`, /^other$/); // the focus outlasts this refresh
  await page.keyboard.press("Enter");
  await shows(page, "dialog :focus", ["Retry"]);
  await page.keyboard.press("Enter");
  await shows(page, `${DEAD} td`, []);
  assert.equal((await call("ExecutionService/Get", { executionId })).status, "Queued");
  await shows(page, `${EXECUTIONS} button`, /^Cancel$/);
  await tabTo(page, "Cancel");
  await page.keyboard.press("Enter");
  await shows(page, "dialog :focus", ["Cancel the execution"]);
  await page.keyboard.press("Enter");
  await shows(page, `${EXECUTIONS} td`, /^Canceled$/);
  await fill(page, "Status", "Queued");
  await shows(page, `${EXECUTIONS} td`, []);
  await fill(page, "Status", "Canceled");
  await press(page, executionId.slice(-8));
  await press(page, "Show JSON");
  await shows(page, "pre", /"status": "Canceled"/);
});

test("an execution is found by its key, and shows its files", async (t) => {
  const { id, versions } = await call("ExtensionService/Publish", { name: "invoice", versions: [{ version: "1.0",
    inputObjects: [{ name: "logo" }, { name: "order", isRequired: true }],
    profiles: [{ name: "default", executionModel: "agent/v1", objectProvider: "file/v1" }] }] });
  const create = (idempotencyKey) => call("ExecutionService/Create", { extensionId: id, extensionVersionId: versions[0].id, idempotencyKey });
  const { executionId, inputObjects } = await create("order-17");
  await create("order-170");
  assert.ok((await fetch(JSON.parse(inputObjects.order.toUpload).url, { method: "PUT", body: "17" })).ok);
  await call("ExecutionService/Continue", { executionId, providedObjects: ["order"] });
  const page = await open(t, browser, base);
  await fill(page, "Idempotency key", "order-17");
  await shows(page, `${EXECUTIONS} td a`, [executionId.slice(-8), "invoice"]);
  await press(page, executionId.slice(-8));
  await shows(page, "dd", /^order-17$/);
  await shows(page, "dd", /^order$/);
});

test("the catalog has search, pages and details", async (t) => {
  for (let n = 10; n < 21; n++) await publish(`tool ${n}`);
  const page = await open(t, browser, base);
  await fill(page, "Search", "tool");
  await shows(page, `${CATALOG} td a`, Array.from({ length: 10 }, (_, n) => `tool ${n + 10}`));
  await press(page, "Next", CATALOG);
  await shows(page, `${CATALOG} td a`, ["tool 20"]);
  await press(page, "tool 20");
  await press(page, "Show JSON");
  await shows(page, "pre", /"executionModel": "agent\/v1"/);
  await accessible(page);
});

test("logs, changes of many, schedules and limits", async (t) => {
  const { id, versions } = await publish("mail");
  const create = (more) => call("ExecutionService/Create", { extensionId: id, extensionVersionId: versions[0].id, ...more });
  const { executionId } = await create({ requestData: JSON.stringify(MARKUP) });
  const [{ statusUpdateKey }] = (await call("AgentService/Take", { agent: "a", extensions: [id] })).jobs;
  await call("ExecutionService/Report", { executionId, statusUpdateKey, status: "Failed", log: MARKUP });
  const page = await open(t, browser, `${base}#/jobs/executions/${executionId}`);
  const confirm = async (verb) => {
    await press(page, verb, "dialog");
    await page.waitForSelector("dialog[open]", { hidden: true });
  };
  await shows(page, '[data-title="Log"] pre', [MARKUP]);
  await shows(page, '[data-title="Request"] pre', [JSON.stringify(MARKUP)]);
  await shows(page, '[data-title="Attempts"] td', /^Error$/);
  assert.equal(await page.$("img"), null);

  await press(page, "Jobs");
  await press(page, "Retry all", DEAD);
  await confirm("Retry them");
  assert.equal((await call("ExecutionService/Get", { executionId })).status, "Queued");

  await press(page, "Limits");
  await press(page, "Pause default/mail");
  await confirm("Pause");
  await press(page, "Change default/mail");
  await fill(page, "Rate of attempts", "5/m", "dialog");
  await fill(page, "Attempts at the same time", "2", "dialog");
  await confirm("Save");
  await shows(page, '[data-title="Extensions"] td', /^2 running; rate 5\/1m$/);
  assert.match((await call("ExecutionService/Inspect", { executionId })).heldBy, /is paused/);

  await press(page, "Schedules");
  await press(page, "New schedule");
  for (const [label, value] of [["Name", "yearly"], ["Extension", "mail"], ["When", "@yearly"], ["Time zone, if not UTC", "Asia/Tokyo"]]) {
    await fill(page, label, value, "dialog");
  }
  await confirm("Create");
  await press(page, "Trigger yearly");
  await confirm("Trigger");
  const { runs, when } = await call("ScheduleService/Get", { name: "yearly" });
  assert.deepEqual([runs, when], ["1", "CRON_TZ=Asia/Tokyo @yearly"]);
  await accessible(page);
});

test("it asks for a token, and keeps it in this tab only", async (t) => {
  const { publicKey, privateKey } = await generateKeyPair("ES256");
  const jwks = join(draco.dir, "jwks.json");
  writeFileSync(jwks, JSON.stringify({ keys: [await exportJWK(publicKey)] }));
  const guarded = await service("draco",
    ["--draco.identity.issuer=shop", "--draco.identity.audience=draco", `--draco.identity.jwks=${jwks}`]);
  t.after(guarded.stop);
  const page = await open(t, browser, `http://127.0.0.1:${guarded.http}/`);
  await page.waitForSelector("#token:focus");
  await accessible(page);
  await page.keyboard.sendCharacter(await new SignJWT({ iss: "shop", aud: "draco", sub: "kim", tid: "acme" })
    .setProtectedHeader({ alg: "ES256" }).setExpirationTime("1h").sign(privateKey));
  await page.keyboard.press("Enter");
  await shows(page, `${EXECUTIONS} .empty`, ["None."]);
  await page.reload();
  await shows(page, `${EXECUTIONS} .empty`, ["None."]);
  await press(page, "Agents");
  await shows(page, "[role=alert]", /^Not allowed: this call needs the role 'operator', which 'kim' does not have/);
  await (await open(t, browser, page.url().split("#")[0])).waitForSelector("#token", { visible: true });
});
