// docs/guide/live-page.md: examples/wall in two browsers.
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { launch, MARKUP, shows } from "./browser.mjs";
import { freePort, service, source, until } from "./servers.mjs";

const read = (path) => readFileSync(`${source}/${path}`, "utf8");

test("the guide prints the example's code", () => {
  const code = read("examples/wall/main.c") + read("examples/wall/web/index.html");
  const blocks = [...read("docs/guide/live-page.md").matchAll(/^```(?:c|js)\n(.*?)^```/gms)];
  assert.equal(blocks.length, 5);
  for (const [, block] of blocks) assert.ok(code.includes(block), block);
});

const SECRETS = { WALL_PASSWORD: "open sesame", WALL_COOKIE_KEY: "1".repeat(32) };
const NAME = `'"></b>${MARKUP} &amp; 猫/%41?#;`;

test("the wall does not start without a good key", async () => {
  const start = (env) => service("picture_wall", ["--secrets.main.url=env:WALL_"], { WALL_PASSWORD: "a", ...env });
  await assert.rejects(start({}), /cookies need the secret 'cookie-key'/);
  await assert.rejects(start({ ...SECRETS, WALL_COOKIE_KEY_ALTERNATE: "short" }), /fewer than 32 bytes/);
});

test("a second browser sees an upload with its user's name as text, also after a restart with a new key", async (t) => {
  const folder = mkdtempSync(`${process.env.DRAFT_TMP}/wall-`), port = await freePort();
  const flags = [`--service.network.http_port=${port}`, "--secrets.main.url=env:WALL_"];
  const start = (env) => service("picture_wall", flags, { ...SECRETS, ...env }, folder);
  let wall = await start();
  t.after(() => wall.stop().then(() => rmSync(folder, { recursive: true })));
  const unknown = await fetch(`http://127.0.0.1:${port}/no.Such/Method`, { method: "POST" });
  assert.equal(unknown.status, 404, "the folder at / takes no RPC");
  async function visit() {
    const browser = await launch();
    t.after(() => browser.close());
    const page = await browser.newPage();
    await page.goto(`http://127.0.0.1:${port}/`);
    await shows(page, "[role=status]", ["Live"]);
    return page;
  }
  const sender = await visit(), watcher = await visit();
  async function upload(name, width) {
    const url = await sender.evaluate((w) => Object.assign(document.createElement("canvas"), { width: w }).toDataURL(), width);
    writeFileSync(`${folder}/${name}`, url.split(",")[1], "base64");
    await (await sender.$("[type=file]")).uploadFile(`${folder}/${name}`);
    await sender.click("#upload [type=submit]");
  }
  const sees = (width) => until(`a picture of ${width} pixels`, async () => await watcher.evaluate(() => document.images[0]?.offsetWidth) === width);
  async function logIn(password) {
    await sender.waitForSelector("#login", { visible: true });
    await sender.$eval("#login", ({ elements }, ...values) => { [elements.name.value, elements.password.value] = values; }, NAME, password);
    await sender.click("#login button");
  }
  const post = (page) => page.evaluate(async () => (await fetch("/upload", { method: "POST", body: new FormData() })).status);

  await logIn("open sesameopen sesame");
  await shows(sender, "[role=alert]", /password is wrong/);
  assert.equal(await post(sender), 401);
  await logIn("open sesame");
  await shows(sender, "#user", [NAME]);
  assert.equal(await sender.evaluate(() => document.cookie), "", "no script reads the cookie");
  const [{ value }] = await sender.cookies();
  await watcher.evaluate((text) => { document.cookie = text; }, `user=bob${value.slice(-55)}`);
  assert.equal(await post(watcher), 401, "a changed cookie is no login");

  await upload("猫.png", 301);
  await sees(301);
  await watcher.reload();
  await sees(301);
  await shows(watcher, "figcaption b", [NAME]);
  assert.deepEqual(await watcher.$$eval("figure *", (all) => all.map((e) => [e.localName, ...e.getAttributeNames()].join())),
    ["img,src,alt", "figcaption", "b", "a,href"], "the name adds no element and no attribute");
  assert.equal(await watcher.$eval("img", (img) => img.alt), `A picture by ${NAME}`);
  const download = await fetch(await watcher.$eval("figure a", (a) => a.href));
  const savedAs = decodeURIComponent(download.headers.get("content-disposition").split("UTF-8''")[1]);
  assert.ok(savedAs.startsWith(`${NAME.replaceAll("/", "_")} `) && savedAs.endsWith(".png"), savedAs);
  assert.deepEqual(Buffer.from(await download.arrayBuffer()), readFileSync(`${folder}/猫.png`));
  await upload("page.html", 1);
  await shows(sender, "[role=alert]", /choose a PNG/);

  assert.equal((await wall.stop()).code, 0);
  await shows(watcher, "[role=status]", ["Connecting…"]);
  wall = await start({ WALL_COOKIE_KEY: "2".repeat(32), WALL_COOKIE_KEY_ALTERNATE: SECRETS.WALL_COOKIE_KEY });
  await upload("second.png", 302);
  await sees(302);
  await sender.click("#logout");
  await shows(sender, "#user", [""]);
  assert.deepEqual(await sender.cookies(), []);
});
