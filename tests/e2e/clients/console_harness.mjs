// What the console's flows share: one platform and one browser for all flows of a file.
// FLOW=REGEXP runs only the flows whose names match. SCREENSHOTS=1 saves every screen that is inspected.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import axe from "axe-core";
import { launch, shows, texts } from "./browser.mjs";
import { freePort, service, source, until } from "./servers.mjs";

export { MARKUP, shows, texts } from "./browser.mjs";
export { until };

const SCREENSHOTS = join(process.env.DRAFT_BUILD, "console");
// A node that stalls keeps its lead, since a change on the page is not repeated after an election.
const STEADY_LEADER = ["--raft.election_timeout=5s", "--raft.heartbeat=250ms", "--service.stall_timeout=60s"];
const DESKTOP = { width: 1280, height: 800 };
// All rules of axe-core run in the light form. The dark one has other colours; the phone's hides and scrolls other elements.
const FORMS = {
  phone: [{ width: 390, height: 780 }, "light", { runOnly: ["scrollable-region-focusable", "button-name", "link-name", "label", "select-name", "th-has-data-cells"] }],
  dark: [DESKTOP, "dark", { runOnly: ["color-contrast", "link-in-text-block"] }],
  light: [DESKTOP, "light", {}],
};
const SAVES_SCREENS = [process.env.SCREENSHOTS, process.env.DRAFT_ALL].includes("1");

// `url` is the console's, `endpoint` Blueprint's, `nodes` are Blueprint's processes.
export const platform = { url: "", endpoint: "", nodes: [], console: null, browser: null, dir: "" };
const running = [];

async function run(name, flags, env) {
  const started = await service(name, flags, env);
  running.push(started);
  return started;
}

// A service that registers with Blueprint. It ends with the file, unless a flow stops it.
export function start(name, flags = [], env = {}) {
  return run(name, [`--service.entrypoint=${platform.endpoint.split(",").map((address) => `http://${address}`)}`, ...flags], env);
}

async function startBlueprint(count, flags) {
  const ports = await Promise.all(Array.from({ length: count }, freePort));
  const secret = join(platform.dir, "cluster-secret");
  writeFileSync(secret, randomBytes(32).toString("hex"), { mode: 0o600 });
  platform.endpoint = ports.map((port) => `127.0.0.1:${port}`).join();
  platform.nodes = await all(ports.map((port, i) => run("blueprint", [`--service.network.bind_port=${port}`,
    `--raft.node-id=n${i + 1}`, `--raft.members=${ports.map((other, k) => `n${k + 1}@127.0.0.1:${other}`)}`,
    `--raft.secret_file=${secret}`, ...count > 1 ? STEADY_LEADER : [], ...flags])));
}

// As Promise.all, but nothing is still starting when it fails.
export async function all(promises) {
  await Promise.allSettled(promises);
  return Promise.all(promises);
}

// Call it once. `more` starts the other services that the flows need.
export function usePlatform({ nodes = 1, blueprint = [], console: flags = [] } = {}, more = async () => {}) {
  before(async () => {
    mkdirSync(SCREENSHOTS, { recursive: true });
    mkdirSync(process.env.DRAFT_TMP, { recursive: true });
    platform.dir = mkdtempSync(join(process.env.DRAFT_TMP, "e2e-flows-"));
    const files = process.env.FLOW ? [`--console.files=${source}/services/console/web`] : [];
    [platform.console] = await all([
      startBlueprint(nodes, blueprint).then(() => all([start("console", [...files, ...flags]), more()])).then(([server]) => server),
      launch().then((browser) => platform.browser = browser),
    ]);
    platform.url = `http://127.0.0.1:${platform.console.http}/`;
  });
  after(async () => {
    await platform.browser?.close();
    for (const started of running.reverse()) await started.stop();
    rmSync(platform.dir, { recursive: true, force: true });
  });
}

function environment() {
  return { ...process.env, PATH: `${process.env.DRAFT_BIN}:${process.env.PATH}`, DRAFT_ENDPOINT: platform.endpoint,
    HOME: platform.dir, XDG_CONFIG_HOME: platform.dir, USER: "ann", LOGNAME: "ann" };
}

// Runs a command line as the page shows it. Returns its output; a failure has `code` and `stdout`.
export async function shell(line, ...words) {
  return (await promisify(execFile)("bash", ["-c", line, "bash", ...words], { env: environment(), cwd: platform.dir, maxBuffer: 1 << 24 })).stdout;
}

export const dctl = (...words) => shell('dctl "$@" --timeout 30s', ...words);

// A unary call through the console. The target "" is the console itself.
export async function call(target, method, request = {}, headers = {}) {
  const answer = await fetch(`${platform.url}${target && `call/${target}/`}${method}`,
    { method: "POST", headers: { ...headers, "content-type": "application/json", "connect-timeout-ms": "30000" }, body: JSON.stringify(request) });
  assert.ok(answer.ok, `${method}: ${await answer.clone().text()}`);
  return answer.json();
}

const problems = [];
let shared;

// In the page: a request to another origin is an error, whether or not the browser has blocked it.
function reportOtherOrigins() {
  const report = (url) => url.startsWith(`${location.origin}/`) || reportError(new Error(`the page asked for ${url}`));
  document.addEventListener("securitypolicyviolation", (event) => report(event.blockedURI));
  new PerformanceObserver((list) => list.getEntries().forEach((entry) => report(entry.name))).observe({ type: "resource" });
}

async function newTab(address, { context = platform.browser, prepare } = {}) {
  const page = await context.newPage();
  page.on("pageerror", (error) => problems.push(error.stack));
  await page.evaluateOnNewDocument(reportOtherOrigins);
  await page.setViewport(DESKTOP);
  if (prepare) await page.evaluateOnNewDocument(prepare);
  await page.goto(platform.url + address);
  return page;
}

// Goes to another address of the page. From then on, the screen before is marked as busy or gone.
export function go(page, address) {
  return page.evaluate((hash) => new Promise((resolve) => {
    addEventListener("hashchange", () => resolve(), { once: true });
    if (location.hash === hash) resolve();
    location.hash = hash;
  }), address);
}

// Leaves nothing of a flow on the screen, and stops the screen's calls.
async function leave(page) {
  await go(page, "#/nowhere");
  await page.evaluate(async () => (await import("./dialog.js")).toast(""));
  await shows(page, "h1, .toast p", ["No such screen"]);
}

// Loading the page and axe-core costs more than most flows do, so they take turns in one tab.
async function sharedTab(address) {
  if (!shared || shared.isClosed()) return shared = await newTab(address);
  await shared.bringToFront();
  await shared.evaluate(async () => (await import("./platform.js")).platform.refresh());
  await go(shared, address);
  return shared;
}

// `body` gets `open(address, options)`, which gives the shared tab, or with options a new one. A flow
// fails if a script throws or if the page asks another origin. Its last tab is then saved as failed-*.png.
export function flow(name, body) {
  if (!new RegExp(process.env.FLOW ?? "").test(name)) return;
  test(name, async (t) => {
    const pages = new Set();
    async function open(address, options) {
      const page = await (options ? newTab(address, options) : sharedTab(address));
      pages.add(page);
      return page;
    }
    try {
      await body(open, t);
      if (pages.has(shared)) await leave(shared);
      pages.delete(shared);
    } catch (error) {
      await [...pages].at(-1)?.screenshot({ path: join(SCREENSHOTS, `failed-${name.replace(/\W+/g, "-").slice(0, 40)}.png`) }).catch(() => {});
      for (const page of pages) problems.push(...await texts(page, "dialog[open]").catch(() => [])); // it names a refusal
      problems.splice(0).forEach((problem) => t.diagnostic(problem));
      throw error;
    } finally {
      await Promise.all([...pages].map((page) => page.isClosed() || page.close()));
    }
    assert.deepEqual(problems.splice(0), []);
  });
}

// In each form axe-core must find nothing, and the page must fit the window's width.
// The screenshots are NAME-light.png, NAME-dark.png and NAME-phone.png.
export async function inspect(page, name) {
  await shows(page, "[aria-busy]", []);
  if (!await page.evaluate(() => "axe" in window)) await page.evaluate(axe.source);
  const found = [];
  for (const [form, [viewport, value, rules]] of Object.entries(FORMS)) {
    if (page.viewport().width !== viewport.width) await page.setViewport(viewport);
    await page.emulateMediaFeatures([{ name: "prefers-color-scheme", value }]);
    await page.evaluate(() => scrollTo(0, 0));
    if (SAVES_SCREENS) {
      await page.screenshot({ path: join(SCREENSHOTS, `${name}-${form}.png`), fullPage: !await page.$("dialog[open]"), optimizeForSpeed: true });
    }
    found.push(...await page.evaluate(async (prefix, options) => {
      const { violations, passes } = await window.axe.run({ ...options, resultTypes: ["violations"], preload: false });
      const excess = document.documentElement.scrollWidth - document.documentElement.clientWidth;
      return [...violations.map(({ id, nodes }) => `${id}: ${nodes[0].html.slice(0, 200)} ${nodes[0].failureSummary}`),
        ...excess > 0 ? [`${excess} pixels too wide`] : [], ...passes.length > (options.runOnly ? 0 : 10) ? [] : ["too few rules ran"]]
        .map((text) => prefix + text);
    }, `${name}, ${form}: `, rules));
  }
  assert.deepEqual(found, []);
}

// What a dialog has changed can be on the screen before the dialog has its answer and closes.
export const closed = (page) => shows(page, "dialog[open]", []);

// The element of a link, button or field with this text or label. An open dialog hides the others.
async function control(page, text, within) {
  return page.waitForFunction((wanted, scope) =>
    [...document.querySelectorAll(`${document.querySelector("dialog[open]") ? "dialog" : scope} :is(a, button, input, select, textarea)`)]
      .find((e) => e.ariaDisabled !== "true" && !e.closest("[aria-busy]") && [e.textContent, e.ariaLabel, e.name].includes(wanted)), { polling: 50 }, text, within)
    .catch(() => assert.fail(`the page has no control '${text}'`));
}

// A row may move between finding and clicking, so the click goes to the element and not to a place.
export async function press(page, text, within = "main") {
  await (await control(page, text, within)).evaluate((e) => new Promise((resolve) => {
    if (e.hash && e.hash !== location.hash) addEventListener("hashchange", () => resolve(), { once: true });
    else resolve();
    e.focus();
    e.click();
  }));
}

// Replaces the text of a field, or chooses in a list.
export async function fill(page, label, value, within = "main") {
  const field = await control(page, label, within);
  if (await field.evaluate((e) => e.matches("select"))) {
    await page.waitForFunction((e, wanted) => [...e.options].some((option) => option.value === wanted), {}, field, value);
    await field.select(value);
  } else {
    await field.evaluate((e) => (e.focus(), e.select()));
    await (value === "" ? page.keyboard.press("Backspace") : page.keyboard.sendCharacter(value));
  }
}

// Presses Tab until the control with this text or label has the focus.
export async function tabTo(page, text) {
  await control(page, text, "body");
  for (let n = 0; n < 200; n++) {
    if (await page.evaluate((wanted) => ["textContent", "ariaLabel", "name"].some((p) => document.activeElement[p] === wanted), text)) return;
    await page.keyboard.press("Tab");
  }
  assert.fail(`the Tab key does not reach '${text}'`);
}

// Waits until a row of the table with this label has cells that match, and returns the texts of its cells.
export async function row(page, label, ...wanted) {
  let seen;
  const fits = (cells) => wanted.every((w) => cells.some((cell) => w instanceof RegExp ? w.test(cell) : cell === w));
  return until(label, async () => (seen = await rows(page, label)).find(fits))
    .catch(() => assert.fail(`'${label}' has no row with ${wanted.join(", ")}: ${JSON.stringify(seen)}`));
}

export function rows(page, label) {
  return page.evaluate((selector) => [...document.querySelectorAll(selector)].map((tr) => [...tr.cells].map((td) => td.textContent)),
    `table[aria-label="${label}"] tbody tr`);
}
