# SPDX-License-Identifier: MIT
"""Run TypeScript on the Node client and its examples, and ESLint on all
JavaScript that tests/lint/exempt does not list.

port/node/postbag.d.ts is generated from the JSDoc; --write renews it.
"""
import contextlib
import shutil
import sys
import tempfile
from pathlib import Path

import node_tools
from node_tools import HERE, MODULES, ROOT

sys.path.append(str(ROOT / "tests/lint"))
import scripts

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


def eslint(folder):
    with contextlib.chdir(ROOT):
        paths = [path for path in scripts.new_files()
                 if path.suffix in (".js", ".cjs", ".mjs")]
    # The copy is in the build folder, where it finds its modules.
    config = shutil.copy(HERE / "node/eslint.config.js", folder / "eslint.cjs")
    node_tools.run(MODULES / ".bin/eslint", "--config", config, *paths,
                   cwd=ROOT)
    print(f"eslint: {len(paths)} files")


def check_declarations(folder: Path) -> None:
    """Compiles a TypeScript program against the package, as users get it."""
    shutil.copytree(DECLARATIONS.parent, folder / "node_modules/postbag")
    node_tools.run(MODULES / ".bin/tsc", "--ignoreConfig", "--strict",
                   "--noEmit", "--module", "node16", "--types", "node",
                   shutil.copy(HERE / "typed.mts", folder), cwd=folder)


def main(folder):
    eslint(folder)
    (folder / "tsconfig.json").write_text(TSCONFIG)
    for path in SOURCE:
        shutil.copy(path, folder)
    node_tools.run(MODULES / ".bin/tsc", cwd=folder)
    fresh = ("// SPDX-License-Identifier: MIT\n// Generated from postbag.js.\n"
             + (folder / "out/postbag.d.ts").read_text())
    if sys.argv[1:] == ["--write"]:
        DECLARATIONS.write_text(fresh)
    if DECLARATIONS.read_text() != fresh:
        sys.exit(f"{DECLARATIONS} is stale: run {__file__} --write, with"
                 f" POSTBAG_BUILD={node_tools.FOLDER.parent}")
    check_declarations(folder / "user")


if __name__ == "__main__":
    node_tools.install()
    with tempfile.TemporaryDirectory(dir=node_tools.FOLDER) as name:
        main(Path(name))
