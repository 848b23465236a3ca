// SPDX-License-Identifier: MIT
// Reloads the page, unless that would disturb its reader.
/* global addEventListener, document, getSelection, location, setInterval */
"use strict";
const seconds = document.currentScript.dataset.seconds;
let isTouched = false;
addEventListener("input", () => { isTouched = true; });
addEventListener("click", (event) => {
  if (event.target.closest("summary")) isTouched = true;
});
setInterval(() => {
  if (!isTouched && !document.activeElement.closest("form")
      && getSelection().isCollapsed) location.reload();
}, seconds * 1000);
