// ./dev lint runs a copy of this file beside the installed packages.
import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  { files: ["**/*.mjs"], languageOptions: { globals: globals.node } },
  {
    files: ["**/web/**/*.js", "**/login/*.js", "**/site/assets/*.js", "**/console_*.mjs", "**/*_page.test.mjs", "**/browser.mjs"],
    languageOptions: { globals: globals.browser },
    rules: {
      "no-restricted-properties": ["error", ...["innerHTML", "outerHTML", "insertAdjacentHTML"].map((property) =>
        ({ property, message: "Text stays text: use textContent." }))],
    },
  },
];
