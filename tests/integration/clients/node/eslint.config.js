// SPDX-License-Identifier: MIT
"use strict";

const js = require("@eslint/js");

const readonly = (...names) =>
  Object.fromEntries(names.map((name) => [name, "readonly"]));

module.exports = [js.configs.recommended, {
  languageOptions: {
    sourceType: "commonjs",
    globals: readonly(
      "AbortController", "AbortSignal", "Buffer", "TextDecoder", "__dirname",
      "__filename", "console", "performance", "process"),
  },
}, {
  files: ["**/*.mjs"],
  languageOptions: { sourceType: "module" },
}, {
  // These run in a browser, where other scripts read their global variables.
  files: ["docs/site/**/*.js"],
  languageOptions: {
    sourceType: "script",
    globals: {
      ...readonly("Blob", "URL", "postMessage", "searchIndex"),
      onmessage: "writable",
    },
  },
  rules: { "no-unused-vars": ["error", { vars: "local" }] },
}];
