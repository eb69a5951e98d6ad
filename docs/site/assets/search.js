// Searches MkDocs' index for the sections that have every word of the query.
// MkDocs' own script cannot run from the disk, and reads the ":" of a message and the "-" of an option as operators.
"use strict";

/** @typedef {{location: string, title: string, text: string, opensPage?: boolean}} Section */

const RESULTS_MAX = 30;
const site = /** @type {HTMLScriptElement} */ (document.currentScript).src;

document.addEventListener("DOMContentLoaded", () => {
  const input = /** @type {HTMLInputElement} */ (document.getElementById("mkdocs-search-query"));
  const results = /** @type {HTMLElement} */ (document.getElementById("mkdocs-search-results"));
  /** @type {Promise<Section[]> | undefined} */
  let sections;

  /** @param {string} tag @param {(Node | string)[]} children */
  function element(tag, ...children) {
    const made = document.createElement(tag);
    made.append(...children);
    return made;
  }

  /** Leaves out the entries of whole pages, which repeat their sections. @returns {Promise<Section[]>} */
  function loadSections() {
    return new Promise((resolve, reject) => {
      const script = document.createElement("script");
      script.src = new URL("search/search_index.js", site).href;
      script.onload = () => resolve(/** @type {Section[]} */ (Reflect.get(window, "searchIndex").docs)
        .map((section, i, all) => ({ ...section, opensPage: !all[i - 1]?.location.includes("#") }))
        .filter((section) => section.location.includes("#")));
      script.onerror = reject;
      document.head.append(script);
    });
  }

  /**
   * Gives 0 if a word is missing. Headings, the topic of a page, whole phrases and guides count more.
   * A section also has the path of its page, as messages name it.
   * @param {Section} section @param {string[]} words @param {string} phrase
   */
  function scoreSection(section, words, phrase) {
    const title = section.title.toLowerCase();
    const text = `${title} ${section.text.toLowerCase()}`;
    const path = section.location.replace(/\.html#.*/, ".md");
    const isPath = (/** @type {string} */ word) => word.endsWith(".md") && `/${path}`.endsWith(`/${word}`);
    if (words.every(isPath)) return 100;
    words = words.filter((word) => !isPath(word));
    if (!words.every((word) => text.includes(word))) return 0;
    const topic = section.opensPage && /^docs\/(guide|reference)\//.test(path) ? ` ${title} ${path.split("/").at(-1)}` : "";
    const namesPage = (/** @type {string} */ word) => topic.includes(` ${word.replace(/(?<=...)e?s?$/, "")}`);
    let score = (title.includes(phrase) ? 10 * phrase.length / title.length : 0) + (text.includes(phrase) ? 10 : 0);
    for (const word of words) score += (namesPage(word) ? 20 : title.includes(word) ? 5 : 0) + Math.log(text.split(word).length);
    return section.location.startsWith("docs/guide/") ? score * 1.25 : score;
  }

  /** @param {Section} section @param {string[]} words @param {string} phrase */
  function renderSection({ location, title, text }, words, phrase) {
    const link = element("a", title);
    link.setAttribute("href", new URL(location, site).href);
    const found = [phrase, ...words].map((word) => text.toLowerCase().indexOf(word)).find((at) => at >= 0);
    const start = text.lastIndexOf(" ", (found ?? 0) - 60) + 1;
    const excerpt = (start ? "… " : "") + text.slice(start, start + 220) + (start + 220 < text.length ? " …" : "");
    return element("article", element("h3", link), element("small", location.split(".html")[0]), element("p", excerpt));
  }

  /** Drops the quotes and stops around words, which a pasted message has. @param {string} query */
  function splitWords(query) {
    return query.toLowerCase().split(/\s+/)
      .map((word) => word.replace(/^["'`“‘(]+|["'`”’).,:;]+$/g, "")).filter(Boolean);
  }

  input.form?.addEventListener("submit", (event) => event.preventDefault()); // Enter would load the page again
  input.addEventListener("input", async () => {
    const all = await (sections ??= loadSections()).catch(() => null);
    if (!all) return results.replaceChildren(element("p", "The search index could not be loaded."));
    const typed = splitWords(input.value);
    const words = [...new Set(typed)];
    const phrase = typed.filter((word) => !word.endsWith(".md")).join(" ");
    if (!words.length) return results.replaceChildren();
    const found = all.map((section) => ({ section, score: scoreSection(section, words, phrase) }))
      .filter(({ score }) => score > 0).sort((a, b) => b.score - a.score);
    const count = found.length > RESULTS_MAX ? `The first ${RESULTS_MAX} of ${found.length} sections` :
      `Sections with all of these words: ${found.length}`;
    results.replaceChildren(element("p", count),
      ...found.slice(0, RESULTS_MAX).map(({ section }) => renderSection(section, words, phrase)));
  });
});
