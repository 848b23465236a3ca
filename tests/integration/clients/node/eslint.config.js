// SPDX-License-Identifier: MIT
"use strict";

const js = require("@eslint/js");

module.exports = [js.configs.recommended, {
  languageOptions: {
    sourceType: "commonjs",
    globals: Object.fromEntries([
      "AbortController", "AbortSignal", "Buffer", "TextDecoder", "__dirname",
      "console", "performance", "process",
    ].map((name) => [name, "readonly"])),
  },
}];
