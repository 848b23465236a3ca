# SPDX-License-Identifier: MIT
"""Runs the install commands from the clients' READMEs, in a folder outside the
checkout."""
import os
import re
import shlex
import shutil
import sys
from pathlib import Path

import languages
import node_tools
import pages
import rig
from node_tools import ROOT, run

VERSION = re.search(r"project\(postbag VERSION (\S+)",
                    (ROOT / "CMakeLists.txt").read_text())[1]


class Install(languages.Case):
    def setUp(self):
        super().setUp()
        self.clone = Path(self.folder, "postbag")
        for name in "port/python", "port/node":
            shutil.copytree(ROOT / name, self.clone / name)
        for words in ("init -b main", "add .", "-c user.name=test"
                      " -c user.email=test@example.com commit -m clients"):
            run("git", *words.split(), cwd=self.clone)
        self.project = Path(self.folder, "project")
        self.project.mkdir()

    def command(self, language, line):
        blocks = pages.blocks(pages.read(f"port/{language}/README.md"), "sh")
        return shlex.split("".join(blocks).splitlines()[line].replace(
            "/path/to/postbag", str(self.clone)))

    def pip(self, line):
        run(sys.executable, "-m", *self.command("python", line), "--no-index",
            "--disable-pip-version-check", "--target", ".", cwd=self.project)
        self.assertEqual(run(
            sys.executable, "-Ec", "import importlib.metadata as m, postbag\n"
            f"postbag.connect({self.db_path!r}).close()\n"
            "print(m.version('postbag'))", cwd=self.project), VERSION + "\n")
        self.assertTrue((self.project / "postbag/py.typed").exists())
        self.assert_licensed(self.project / f"postbag-{VERSION}.dist-info")

    def assert_licensed(self, folder):
        self.assertEqual((folder / "LICENSE").read_text(),
                         pages.read("LICENSE"))

    def npm(self, line, *flags):
        """Runs the README's npm command `line`, and checks that the client
        works. The dependency better-sqlite3 is a symlink to an existing
        installation, which saves compiling it again."""
        node_tools.install()
        del os.environ["NODE_PATH"]
        (self.project / "package.json").write_text("{}")
        run(*self.command("node", line), *flags, "--legacy-peer-deps",
            "--offline", "--no-audit", f"--cache={self.folder}/cache",
            cwd=self.project)
        modules = self.project / "node_modules"
        (modules / "better-sqlite3").symlink_to(
            node_tools.MODULES / "better-sqlite3")
        (self.project / "app.mjs").write_text(
            "import { connect } from 'postbag';"
            "console.log(connect(process.argv[2]).open)")
        self.assertEqual(run("node", self.project / "app.mjs", self.db_path,
                             cwd=self.folder), "true\n")
        self.assertIn(f'"version": "{VERSION}"',
                      (modules / "postbag/package.json").read_text())
        self.assertTrue((modules / "postbag/postbag.d.ts").exists())
        self.assert_licensed(modules / "postbag")

    def test_pip_installs_the_client_from_a_folder(self):
        self.pip(0)

    def test_pip_installs_the_client_from_git(self):
        self.pip(1)

    def test_npm_installs_the_client_as_a_link_to_a_folder(self):
        self.npm(0)

    def test_connect_finds_the_driver_however_the_program_is_started(self):
        self.npm(0)
        program = "console.log(postbag.connect(process.env.DB).open);"
        imports = "const postbag = require('postbag');"
        esm = "import postbag from 'postbag';"
        outside = Path(self.folder)
        # A bundler wraps the client in a function without __dirname, and gives
        # it a require that cannot search.
        bundle = (
            "import { createRequire } from 'node:module';"
            "const load = createRequire(import.meta.url);"
            "const own = { exports: {} };"
            "((module, exports, require) => {\n%s\n})"
            "(own, own.exports, (name) => load(name));"
            "const postbag = own.exports;"
            % (self.clone / "port/node/postbag.js").read_text())
        for path, text in {
                self.project / "package.json": '{"main": "app.js"}',
                self.project / "app.js": imports + program,
                self.project / "bundle.mjs": bundle + program,
                self.project / "module.mjs": esm + program,
                outside / "launch.js": "require('./project/app.js')",
                outside / "launch.mjs": "import './project/module.mjs'",
                }.items():
            path.write_text(text)
        (outside / "link.mjs").symlink_to(self.project / "module.mjs")
        for folder, *words in (
                (self.project, "."), (outside, "project"),
                (outside, "project/app"), (outside, "project/bundle.mjs"),
                (outside, "launch.js"), (outside, "launch.mjs"),
                (outside, "link.mjs"),
                (self.project, "-e", imports + program, "/an/argument"),
                (self.project, "--input-type=module", "-e", esm + program)):
            with self.subTest(words):
                self.assertEqual(run("env", f"DB={self.db_path}", "node",
                                     *words, cwd=folder), "true\n")

    def test_connect_needs_no_working_directory(self):
        self.npm(0)
        # Code that runs in a vm has a relative file name.
        (self.project / "app.js").write_text(
            "const { connect } = require('postbag');"
            "const vm = require('node:vm');"
            "const call = vm.runInThisContext('(f, x) => f(x)');"
            "process.chdir(process.argv[3]);"
            "require('node:fs').rmdirSync(process.argv[3]);"
            "console.log(call(connect, process.argv[2]).open)")
        gone = Path(self.folder, "gone")
        gone.mkdir()
        self.assertEqual(
            run("node", self.project / "app.js", self.db_path, gone), "true\n")

    def test_npm_installs_the_client_as_a_copy_of_a_folder(self):
        self.npm(0, "--install-links")

    def test_npm_installs_the_client_from_git(self):
        run(*self.command("node", 1), cwd=self.project)
        self.npm(2)


if __name__ == "__main__":
    rig.need("git", "node", "npm")
    rig.main()
