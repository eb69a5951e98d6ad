// docs/guide/live-page.md: examples/wall in two browsers.
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { launch, shows } from "./browser.mjs";
import { freePort, service, source, until } from "./servers.mjs";

const read = (path) => readFileSync(`${source}/${path}`, "utf8");

test("the guide prints the example's code", () => {
  const code = read("examples/wall/main.c") + read("examples/wall/web/index.html");
  const blocks = [...read("docs/guide/live-page.md").matchAll(/^```(?:c|js)\n(.*?)^```/gms)];
  assert.equal(blocks.length, 4);
  for (const [, block] of blocks) assert.ok(code.includes(block), block);
});

test("a second browser sees an upload at once, also after a restart", async (t) => {
  const folder = mkdtempSync(`${process.env.DRAFT_TMP}/wall-`), port = await freePort();
  const start = () => service("picture_wall", [`--service.network.http_port=${port}`], {}, folder);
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
    await (await sender.$("input")).uploadFile(`${folder}/${name}`);
    await sender.click("button");
  }
  const sees = (width) => until(`a picture of ${width} pixels`, async () => await watcher.$eval("img", (img) => img.offsetWidth) === width);

  await upload("猫.png", 301);
  await sees(301);
  await watcher.reload();
  await sees(301);
  await upload("page.html", 1);
  await shows(sender, "[role=alert]", /choose a PNG/);

  assert.equal((await wall.stop()).code, 0);
  await shows(watcher, "[role=status]", ["Connecting…"]);
  wall = await start();
  await upload("second.png", 302);
  await sees(302);
});
