// Drasi's page in a real browser.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { exportJWK, generateKeyPair, SignJWT } from "jose";
import { accessible, launch, MARKUP, open, shows } from "./browser.mjs";
import { fill, press, row, tabTo } from "./console_harness.mjs";
import { service } from "./servers.mjs";

const ROWS = '[aria-label="Rows of the query"]';
const TRIED = '[aria-label="Rows of the tried query"]';
const STATUS = '[data-title^="Rows"] .head .note > .bar > *';

let browser, drasi, base;

async function send(method, path, body) {
  const answer = await fetch(base + path,
    { method, headers: { "content-type": "application/json" }, body: JSON.stringify(body) });
  assert.ok(answer.ok, await answer.text());
}

const push = (label, nodes) => send("POST", "sources/house/events/batch", Object.entries(nodes).map(([id, temp]) =>
  ({ operation: "update", element: { type: "node", id, labels: [label], properties: { id, temp } } })));
const query = (name, text) =>
  send("PUT", `v1/continuousQueries/${name}`, { query: text, sources: { subscriptions: [{ id: "house" }] } });

before(async () => {
  drasi = await service("drasi");
  base = `http://127.0.0.1:${drasi.http}/`;
  await send("PUT", "v1/sources/house", { kind: "Push" });
  browser = await launch();
});
after(() => Promise.all([browser?.close(), drasi?.stop()]));

test("rows come, change and go", async (t) => {
  await push("Room", { r1: 80 });
  await query("hot", "MATCH (r:Room) WHERE r.temp > 75 RETURN r.id, r.temp");
  await send("PUT", "v1/reactions/log", { kind: "Log", queries: { hot: "" } });
  const page = await open(t, browser, base);
  await shows(page, `${ROWS} td`, ["r1", "80"]);
  await push("Room", { r1: 81, [MARKUP]: 90 });
  await shows(page, `${ROWS} td`, ["r1", "81", MARKUP, "90"]);
  await push("Room", { r1: 70 });
  await shows(page, `${ROWS} td`, [MARKUP, "90"]);
  await row(page, "Sources", "house", "Push", "Running");
  await row(page, "Reactions", "log", "Log", "Running", "hot", "0");
  await accessible(page);
});

test("the keyboard chooses a query with a large result", async (t) => {
  for (const part of "abc") await push("Pipe", Object.fromEntries(Array.from({ length: 900 }, (_, n) => [part + n, n])));
  await query("pipes", "MATCH (p:Pipe) RETURN p.id");
  const page = await open(t, browser, base);
  await tabTo(page, "pipes");
  await page.keyboard.press("Enter");
  await shows(page, STATUS, ["live", "2,700 rows, 500 shown"]);
  await fill(page, "Find", "c899");
  await shows(page, `${ROWS} td`, ["c899"]);
});

test("#NAME is the address of a query, whose columns are in the order of RETURN", async (t) => {
  await query("turned", "MATCH (r:Room) WHERE r.id = 'r1' RETURN r.temp AS z, r.id AS a");
  const page = await open(t, browser, `${base}#turned`);
  await shows(page, `${ROWS} th`, ["z", "a"]);
  await press(page, "Copy to the editor");
  await press(page, "Try");
  await shows(page, `${TRIED} td`, ["70", "r1"]);
  await page.goto(`${base}#hot`);
  await shows(page, "h2", /^Rows of hot$/);
});

test("the editor names a mistake, follows live data and leaves nothing behind", async (t) => {
  const page = await open(t, browser, base);
  await press(page, "Try a query");
  await fill(page, "Query", "MATCH (o:Oven) RETURN sum(o.temp");
  await page.click("#try");
  await shows(page, "[role=alert]", /^1:33/);
  await page.type("#text", ") + 9007199254740993 AS n");
  await press(page, "Sources, joins and language");
  await fill(page, "options", '{"source": "house"}');
  await page.click("#try");
  await shows(page, "[role=alert]", /^'spec.source' is unknown/);
  await fill(page, "options", '{"sources": {"subscriptions": [{"id": "house"}]}}');
  for (let n = 0; n < 20; n++) { // more than may run at a time
    await page.click("#try");
    await push("Oven", { o: 2 * n });
    await shows(page, `${TRIED} td`, [String(9007199254740993n + BigInt(2 * n))]);
  }
  await accessible(page);
  await page.click("#stop");
  await shows(page, STATUS, ["stopped", "1 row"]);
});

test("it applies resources, or says why not", async (t) => {
  const page = await open(t, browser, `${base}#/queries?tab=apply`);
  const file = (properties) => `{kind: Source, name: ovens, spec: {kind: Query, properties: {${properties}}}}`;
  await query("lit", "MATCH (o:Oven) RETURN o.id AS id");
  await page.waitForSelector("#apply");
  await fill(page, "File", file("query: lit"));
  await page.click("#apply");
  await shows(page, "[role=alert]", /'label' is missing/);
  await accessible(page);
  await fill(page, "File", file("query: lit, label: Hot"));
  await page.click("#apply");
  await shows(page, '[aria-label="Sources"] tbody tr:last-child td:nth-child(2)', ["Query"]);
});

test("it asks for a token, and names the scope that is missing", async (t) => {
  const { publicKey, privateKey } = await generateKeyPair("ES256");
  const keys = join(drasi.dir, "jwks.json");
  writeFileSync(keys, JSON.stringify({ keys: [await exportJWK(publicKey)] }));
  const guarded = await service("drasi", ["--service.network.operator_loopback=never", "--drasi.auth.issuer=shop", `--drasi.auth.keys=${keys}`]);
  t.after(guarded.stop);
  const page = await open(t, browser, `http://127.0.0.1:${guarded.http}/`);
  async function signIn(scope) {
    await page.waitForSelector("#token:focus");
    await page.keyboard.sendCharacter(await new SignJWT({ iss: "shop", aud: "drasi", scope })
      .setProtectedHeader({ alg: "ES256" }).setExpirationTime("1h").sign(privateKey));
    await page.keyboard.press("Enter");
  }
  await signIn("query:*:read");
  await shows(page, "[role=alert]", /^Not allowed: .* the scope 'manage'/);
  await signIn("manage");
  await shows(page, ".empty", /^No query yet/);
});

test("a source that fails is shown with its reason, and so is a service that is away", async (t) => {
  await send("PUT", "v1/sources/events", { kind: "Catalyst", properties: { stream: "s", label: "S" } });
  const page = await open(t, browser, base);
  await shows(page, ".problems .notice", /^events: .*brokers.catalyst.url/);
  for (const name of ["first", "second"]) {
    await send("PUT", `v1/continuousQueries/${name}`, { query: "MATCH (s:S) RETURN s.id", sources: { subscriptions: [{ id: "events" }] } });
  }
  await shows(page, ".problems .notice", /^events: .*late in: first, second$/s);
  assert.doesNotMatch(await page.$eval(".problems", (banners) => banners.textContent), /is failing/);
  await drasi.stop();
  await shows(page, ".notice", /^Not updated since .* does not answer$/);
  await shows(page, STATUS, /^stopped$/);
});
