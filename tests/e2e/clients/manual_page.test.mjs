// The manual's site, opened from the disk. SCREENSHOTS=1 saves pictures of it in build/release/manual.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { pathToFileURL } from "node:url";
import { launch, open, shows, texts } from "./browser.mjs";
import { source } from "./servers.mjs";

const DESKTOP = { width: 1280, height: 800 };
const PHONE = { width: 375, height: 720 };
const QUERY = "#mkdocs-search-query";
const RESULTS = "#mkdocs-search-results";
const folder = mkdtempSync(join(process.env.DRAFT_TMP, "manual-"));
const site = join(folder, "site");
let browser;

const build = (root, target) => spawnSync("mkdocs", ["build", "-f", join(root, "docs/site/mkdocs.yml"), "-d", target], { encoding: "utf8" });

async function visit(t, path, viewport) {
  const page = await open(t, browser, pathToFileURL(join(site, path)).href);
  await page.setViewport(viewport);
  return page;
}

async function photograph(page, name) {
  if (process.env.SCREENSHOTS !== "1") return;
  const pictures = join(process.env.DRAFT_BUILD, "manual");
  mkdirSync(pictures, { recursive: true });
  await page.screenshot({ path: join(pictures, `${name}.png`) });
}

async function search(page, query) {
  await page.$eval(QUERY, (input) => input.select());
  await page.keyboard.sendCharacter(query);
}

async function openSearch(page) {
  await page.locator(".navbar .fa-search").click();
  await page.waitForSelector(`${QUERY}:focus`);
}

before(async () => {
  const built = build(source, site);
  assert.equal(built.status, 0, built.error ?? built.stderr);
  browser = await launch();
});

after(async () => {
  await browser?.close();
  rmSync(folder, { recursive: true });
});

test("a broken link fails the build", () => {
  const root = join(folder, "tree");
  mkdirSync(join(root, "docs"), { recursive: true });
  cpSync(join(source, "docs/site"), join(root, "docs/site"), { recursive: true });
  writeFileSync(join(root, "docs/README.md"), "# Index\n\n## Start\n\n| [A](../README.md) |\n");
  writeFileSync(join(root, "README.md"), "# A\n[good](docs/README.md#start) [bad](docs/README.md#nowhere)\n");
  const built = build(root, join(root, "site"));
  assert.notEqual(built.status, 0);
  assert.deepEqual(built.stderr.match(/no \w+ for the link .*/g), ["no heading for the link 'docs/index.html#nowhere'"]);
});

test("every script, style and image is a file of the site", () => {
  const list = (path) => readdirSync(path, { withFileTypes: true })
    .flatMap((entry) => entry.isDirectory() ? list(join(path, entry.name)) : join(path, entry.name));
  const files = list(site);
  const pages = files.filter((file) => file.endsWith(".html"));
  assert.ok(pages.length > 100);
  for (const file of pages) {
    for (const [, link] of readFileSync(file, "utf8").matchAll(/<(?:script|link|img|iframe)\b[^>]* (?:src|href)="([^"]*)"/g)) {
      assert.ok(existsSync(join(file, "..", link)), `${file} loads ${link}`);
    }
  }
  for (const file of files.filter((name) => name.endsWith(".css"))) {
    assert.doesNotMatch(readFileSync(file, "utf8"), /(url\(|@import )["']?(https?:)?\/\//, file);
  }
});

test("a search leads to the section that a message names", async (t) => {
  const page = await visit(t, "index.html", DESKTOP);
  await photograph(page, "front");
  await openSearch(page);
  await search(page, "<b>unheard-of</b>: words");
  await shows(page, `${RESULTS} p`, ["Sections with all of these words: 0"]);
  await search(page, "--allow-worse");
  await shows(page, `${RESULTS} article p`, /--allow-worse/);
  await search(page, "nodes that differ");
  await shows(page, `${RESULTS} article:first-of-type a`, ["Nodes that differ"]);
  await photograph(page, "search");
  await Promise.all([page.waitForNavigation(), page.click(`${RESULTS} a`)]);
  assert.match(page.url(), /docs\/guide\/recovery\.html#nodes-that-differ$/);
  assert.deepEqual(await texts(page, ":target"), ["Nodes that differ"]);
  assert.ok(await page.$eval(":target", (heading) => heading.getBoundingClientRect().top < innerHeight / 2));
  await photograph(page, "section");
});

test("words pasted from a message are found, and Enter keeps the results", async (t) => {
  const page = await visit(t, "index.html", DESKTOP);
  await openSearch(page);
  await search(page, '"A lost majority" in docs/guide/recovery.md.');
  await shows(page, `${RESULTS} article:first-of-type a`, ["A lost majority"]);
  await search(page, "docs/guide/recovery.md");
  await shows(page, `${RESULTS} article:first-of-type a`, ["Recovery"]);
  await page.keyboard.press("Enter");
  await search(page, "DRAFT_SERVICE_NETWORK_BIND_PORT");
  await shows(page, `${RESULTS} small`, /reference\/configuration/);
  assert.match(page.url(), /index\.html$/);
});

test("the name of a task finds its guide first", async (t) => {
  const page = await visit(t, "index.html", DESKTOP);
  await openSearch(page);
  const guides = { backup: "backup-restore", tls: "tls", upgrade: "upgrading", routes: "routes", kafka: "kafka" };
  for (const [query, guide] of Object.entries(guides)) {
    await search(page, query);
    await shows(page, `${RESULTS} article:first-of-type small`, [`docs/guide/${guide}`]);
  }
});

test("a header is found and shown by its name", async (t) => {
  const page = await visit(t, "index.html", DESKTOP);
  await openSearch(page);
  await search(page, "<chassis/sql.h>");
  await shows(page, `${RESULTS} article:first-of-type a`, ["<chassis/sql.h>"]);
});

test("a repeated word is looked for once", async (t) => {
  const page = await visit(t, "index.html", DESKTOP);
  await openSearch(page);
  await page.evaluate(() => {
    const split = String.prototype.split;
    String.prototype.split = function (by) {
      globalThis.counted = (globalThis.counted ?? 0) + (by === "the");
      return split.call(this, by);
    };
  });
  await search(page, "the ".repeat(100));
  await shows(page, `${RESULTS} > p`, /The first 30 of/);
  const [counted, sections] = await page.evaluate(() => [globalThis.counted, globalThis.searchIndex.docs.length]);
  assert.ok(counted > 0 && counted <= sections, `${counted} searches in ${sections} sections`);
});

test("the site's name leads to the front page", async (t) => {
  const page = await visit(t, "docs/guide/recovery.html", DESKTOP);
  await Promise.all([page.waitForNavigation(), page.click(".navbar-brand")]);
  assert.equal(page.url(), pathToFileURL(join(site, "index.html")).href);
});

test("a desktop shows all columns of the keys", async (t) => {
  const page = await visit(t, "docs/reference/configuration.html", DESKTOP);
  await photograph(page, "table");
  assert.equal(await page.$eval("table", (table) => table.scrollWidth - table.clientWidth), 0);
});

test("the C reference keeps both its front page and its index", async (t) => {
  const page = await visit(t, "docs/reference/c/index.html", DESKTOP);
  const front = await texts(page, "h1");
  await Promise.all([page.waitForNavigation(), page.click("[role=main] a[href='all-names.html']")]);
  assert.notDeepEqual(await texts(page, "h1"), front);
});

test("pages fit a phone, and its menu has the search", async (t) => {
  let page;
  for (const name of ["reference/configuration", "guide/first-service"]) {
    page = await visit(t, `docs/${name}.html`, PHONE);
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), PHONE.width, name);
    await photograph(page, `phone-${name.split("/")[0]}`);
  }
  await page.click(".navbar-toggler");
  await openSearch(page);
  await search(page, "backup restore");
  await shows(page, `${RESULTS} small`, /guide\/backup-restore/);
  await photograph(page, "phone-search");
});
