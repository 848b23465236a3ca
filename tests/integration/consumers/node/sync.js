// SPDX-License-Identifier: MIT
// Makes console.log block while its pipe is full, as printing does in the
// consumers of other languages. The tests rely on that.
"use strict";

const fs = require("node:fs");

const never = new Int32Array(new SharedArrayBuffer(4));

console.log = (line) => {
  for (;;) {
    try {
      fs.writeSync(1, `${line}\n`);
      return;
    } catch (error) {
      if (error.code !== "EAGAIN")
        throw error;
      Atomics.wait(never, 0, 0, 5);
    }
  }
};
