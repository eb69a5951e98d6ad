// A page in Debian's Chromium, which reaches nothing but this machine.
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import axe from "axe-core";
import puppeteer from "puppeteer-core";
import { until } from "./servers.mjs";

export const MARKUP = "<img src=x onerror=alert(1)>";

const program = (name) => process.env.PATH.split(":").map((folder) => join(folder, name)).find(existsSync);

// The headless shell is Chromium without its windows and menus. It needs less than half the processor time.
export function launch() {
  const shell = program("chromium-headless-shell");
  return puppeteer.launch({
    executablePath: shell ?? program("chromium"),
    headless: shell ? "shell" : true,
    networkEnabled: false, // reports of each request would double its cost
    pipe: true,
    timeout: 120000,
    args: ["--disable-gpu", "--disable-quic", "--disable-component-update", "--no-proxy-server",
      "--process-per-site", "--enable-features=NetworkServiceInProcess2", "--disable-software-rasterizer", "--force-prefers-reduced-motion",
      "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", ...process.getuid() === 0 ? ["--no-sandbox"] : []],
  });
}

// The page ends with the test `t`, which fails if a script threw.
export async function open(t, browser, url) {
  const page = await browser.newPage();
  const thrown = [];
  page.on("pageerror", (error) => thrown.push(error.message));
  t.after(async () => {
    await page.close();
    assert.deepEqual(thrown, []);
  });
  await page.goto(url);
  return page;
}

export function texts(page, selector) {
  return page.evaluate((wanted) => [...document.querySelectorAll(wanted)].map((e) => e.textContent), selector);
}

async function becomes(page, selector, good, wanted) {
  let seen;
  await until(selector, async () => good(seen = await texts(page, selector)))
    .catch(() => assert.fail(`${selector} shows ${JSON.stringify(seen)}, not ${wanted}`));
}

// Waits until the elements have these texts, or one of them matches a regular expression.
export function shows(page, selector, wanted) {
  return becomes(page, selector,
    (seen) => wanted instanceof RegExp ? seen.some((text) => wanted.test(text)) : isDeepStrictEqual(seen, wanted), wanted);
}

export async function tabTo(page, text) {
  for (let n = 0; n < 50; n++) {
    await page.keyboard.press("Tab");
    if (await page.evaluate((wanted) => [document.activeElement.textContent, document.activeElement.id].includes(wanted), text)) return;
  }
  assert.fail(`the Tab key does not reach '${text}'`);
}

export async function accessible(page) {
  await page.evaluate(axe.source);
  for (const value of ["dark", "light"]) {
    await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value }]);
    const { violations, passes } = await page.evaluate(() => window.axe.run());
    assert.deepEqual(violations.map((v) => `${v.id}: ${v.nodes.map((node) => node.html)}`), []);
    assert.ok(passes.length > 10);
  }
}
