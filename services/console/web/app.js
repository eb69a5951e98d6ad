// The frame around the screens: it follows the address and draws the page.
import { dialogIsOpen, overlays } from "./dialog.js";
import { drawNow, drawWith, render } from "./dom.js";
import { listenToKeys, openKeys, openSearch } from "./keys.js";
import { connection, reason } from "./rpc.js";
import { address, button, closeDialog, empty, h, heading, input, link, notice, openDialog, page, redraw } from "./ui.js";
import { parseAddress, View } from "./view.js";

/** @typedef {import("./ui.js").Child} Child */
/** @typedef {import("./ui.js").Screen} Screen */
/**
 * @typedef {object} Application
 * @property {string} title
 * @property {Screen[]} screens the first one is shown first
 * @property {boolean} [direct] a service's own page: all calls go to it, and it may ask for a bearer token
 * @property {(screen: Screen) => boolean} [exists]
 * @property {() => Child} [status] in the top bar
 * @property {() => Child} [banner] above every screen
 * @property {() => Child} [instead] if it returns something, that is shown in place of the screen
 */

/** The screen before stays this long while the next one loads, so that nothing flickers. */
const HOLD_MS = 200;

let tokenAsked = false;

function askForToken() {
  let token = "";
  tokenAsked = true;
  function onsubmit(/** @type {Event} */ event) {
    event.preventDefault();
    sessionStorage.setItem("token", token.replace(/["']/g, "").trim().replace(/^(authorization:\s*)?bearer\s+/i, ""));
    tokenAsked = false;
    closeDialog();
    return page.view?.refresh();
  }
  openDialog("Sign in", () => h("form", { onsubmit }, h("p", {}, "This service needs a token. It is kept until you close this tab."),
    input("Bearer token", token, (value) => token = value, { id: "token", type: "password", pattern: "[ -~]*" }),
    h("div.bar.end", {}, h("button.primary", {}, "Sign in"))));
}

/** @param {Application} application @param {Screen[]} screens */
function topBar({ title, direct, status }, screens) {
  return h("header.top", {},
    button("Skip to the content", () => document.querySelector("h1")?.focus(), { class: "skip" }),
    h("a.brand", { href: "#/" }, h("svg", { viewBox: "0 0 24 24", "aria-hidden": true }, h("rect", { width: 24, height: 24, rx: 6 }),
      h("path", { d: "M8 6.5h3.5a5.5 5.5 0 0 1 0 11H8M5 12h7" })), title),
    screens.length > 1 && h("nav", { "aria-label": "Screens" }, screens.map((screen) =>
      h("a", { key: screen.name, href: address([screen.name]), "aria-current": screen.name === page.view?.screen && "page" }, screen.title))),
    h("div.tools", {}, status?.(),
      direct && tokenAsked && button("Sign in", askForToken),
      button(["Search", h("kbd", { "aria-hidden": true }, "/")], () => openSearch(screens), { class: "find" }),
      button("?", () => openKeys(screens), { class: "help quiet", "aria-label": "Keys" })));
}

/** A mistake in one screen leaves the rest of the page usable. @param {() => Child} describe */
function guarded(describe) {
  try {
    return describe();
  } catch (error) {
    reportError(error);
    return [heading("This screen cannot be shown"), notice("bad", reason(error))];
  }
}

const nowhere = () => [heading("No such screen"), empty("Nothing has this address. ", link("#/", "Go to the start."))];

/** @param {Application} application */
export function start(application) {
  if (window.top !== window.self) { // another site could lay its own page over the frame, and so steer clicks
    document.body.textContent = "This page does not run inside a frame.";
    return;
  }
  const screens = () => application.screens.filter((screen) => application.exists?.(screen) ?? true);
  /** @type {{key: string, describe: () => Child}} */
  let shown = { key: "", describe: () => h("div.loading", { "aria-busy": true }, "Loading…") };

  drawWith(() => {
    const focused = document.activeElement;
    const row = focused?.closest("tr");
    const neighbour = /** @type {HTMLElement | undefined} */ (row?.nextElementSibling ?? row?.previousElementSibling);
    render(document.body, topBar(application, screens()),
      h("main", { key: shown.key }, application.instead?.() || [application.banner?.(), guarded(shown.describe)]), overlays());
    if (focused && !focused.isConnected && document.activeElement === document.body) {
      [row, neighbour, document.querySelector("h1")].find((element) => element?.isConnected)?.focus({ preventScroll: true });
    }
    const title = `${document.querySelector("h1")?.textContent ?? "Loading"} · ${application.title}`;
    if (document.title !== title) document.title = title;
  });

  async function follow() {
    const { path: [name = application.screens[0].name, ...path], query } = parseAddress(location.hash);
    const first = !page.view;
    page.view?.close();
    const view = page.view = new View(name, path, query);
    const describe = application.screens.find((screen) => screen.name === name)?.open(view) ?? nowhere;
    if (!first) closeDialog();
    document.querySelector("main")?.setAttribute("aria-busy", "true");
    await Promise.race([Promise.all(view.polls.map((poll) => poll.running)), new Promise((resolve) => setTimeout(resolve, HOLD_MS))]);
    if (view !== page.view) return;
    const key = address([name, ...path]);
    const moved = key !== shown.key;
    shown = { key, describe };
    page.places.clear();
    document.querySelector("main")?.removeAttribute("aria-busy");
    getSelection()?.removeAllRanges();
    drawNow();
    if (moved && !first) {
      scrollTo(0, 0);
      document.querySelector("h1")?.focus({ preventScroll: true });
    }
    for (const current of document.querySelectorAll("nav [aria-current=page]")) { // on a phone, not all links are in view
      current.parentElement?.scrollBy({ left: current.getBoundingClientRect().left - innerWidth / 2 });
    }
  }

  connection.direct = application.direct ?? false;
  connection.onRefused = () => connection.direct && !tokenAsked && !dialogIsOpen() && askForToken();
  addEventListener("hashchange", follow);
  document.addEventListener("selectionchange", () => getSelection()?.isCollapsed && redraw());
  listenToKeys(screens);
  drawNow();
  follow();
}
