// A page in Debian's Chromium, which reaches nothing but this machine.
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import axe from "axe-core";
import puppeteer from "puppeteer-core";
import { until } from "./servers.mjs";

export const MARKUP = "<img src=x onerror=alert(1)>";

export function launch() {
  return puppeteer.launch({
    executablePath: process.env.PATH.split(":").map((folder) => join(folder, "chromium")).find(existsSync),
    pipe: true,
    timeout: 120000,
    args: ["--disable-gpu", "--disable-quic", "--disable-component-update", "--no-proxy-server",
      "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", ...process.getuid() === 0 ? ["--no-sandbox"] : []],
  });
}

// The page ends with the test `t`, which fails if a script threw.
export async function open(t, browser, url, headers = {}) {
  const page = await browser.newPage();
  const thrown = [];
  page.on("pageerror", (error) => thrown.push(error.message));
  t.after(async () => {
    await page.close();
    assert.deepEqual(thrown, []);
  });
  await page.setExtraHTTPHeaders(headers);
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
