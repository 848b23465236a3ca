# SPDX-License-Identifier: MIT
"""Run ESLint and TypeScript on the Node client and its examples.

port/node/postbag.d.ts is generated from the JSDoc; --write renews it.
"""
import shutil
import sys
import tempfile
from pathlib import Path

import node_tools
from node_tools import HERE, MODULES, ROOT

DECLARATIONS = ROOT / "port/node/postbag.d.ts"
SOURCE = [ROOT / "port/node/postbag.js",
          *(ROOT / "boards/host/examples").glob("*.js")]
TSCONFIG = """{
  "compilerOptions": {
    "strict": true, "checkJs": true, "skipLibCheck": true, "module": "node16",
    "target": "es2022", "lib": ["es2022"], "types": ["node"],
    "declaration": true, "emitDeclarationOnly": true, "outDir": "out",
    "paths": {"postbag": ["./postbag.js"]}
  },
  "include": ["*.js"]
}"""


def main(folder):
    (folder / "tests").mkdir()
    (folder / "tsconfig.json").write_text(TSCONFIG)
    for path in SOURCE:
        shutil.copy(path, folder)
    for path in HERE.rglob("*.js"):
        shutil.copy(path, folder / "tests")
    node_tools.run(MODULES / ".bin/eslint", "--config",
                   "tests/eslint.config.js", cwd=folder)
    node_tools.run(MODULES / ".bin/tsc", cwd=folder)
    fresh = ("// SPDX-License-Identifier: MIT\n// Generated from postbag.js.\n"
             + (folder / "out/postbag.d.ts").read_text())
    if sys.argv[1:] == ["--write"]:
        DECLARATIONS.write_text(fresh)
    if DECLARATIONS.read_text() != fresh:
        sys.exit(f"{DECLARATIONS} is stale: run {__file__} --write, with"
                 f" POSTBAG_BUILD={node_tools.FOLDER.parent}")


if __name__ == "__main__":
    node_tools.install()
    with tempfile.TemporaryDirectory(dir=node_tools.FOLDER) as name:
        main(Path(name))
