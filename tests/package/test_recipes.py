# SPDX-License-Identifier: MIT
"""What can be seen of the recipes without BitBake and Buildroot, which Debian
has not got: kconfiglib and make read Buildroot's files; of the Yocto layer the
form of each line is checked; all agree with the sources.

    test_recipes.py VERSION
"""
import hashlib
import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

# Debian's, also for a Python that came from elsewhere.
sys.path.append("/usr/lib/python3/dist-packages")
try:
    import kconfiglib
except ImportError:
    print("skipped: python3-kconfiglib is missing")
    sys.exit(77)

ROOT = Path(__file__).resolve().parents[2]
DIST = ROOT / "port/dist"
LAYER = DIST / "yocto/meta-postbag"
RECIPE, = LAYER.glob("recipes-*/*/*.bb")
TREE = DIST / "buildroot"
os.environ["BR2_EXTERNAL_POSTBAG_PATH"] = str(TREE)

OURS = "BR2_PACKAGE_POSTBAG"
TOOLCHAIN = ("BR2_USE_MMU", "BR2_TOOLCHAIN_HAS_THREADS",
             "BR2_TOOLCHAIN_HEADERS_AT_LEAST_4_2")
SHELL = re.compile(r"^do_[\w:]+\(\) \{\n(.*?)^\}$", re.MULTILINE | re.DOTALL)
STATEMENT = re.compile(
    r'|#.*|inherit [\w -]+|[A-Z][\w:${}-]*(\[\w+\])? (\?\?|[?:+.])?= "[^"]*"')


def read(path):
    return path.read_text(encoding="utf-8")


def strange_lines(text):
    lines = SHELL.sub("", text).replace("\\\n", "").splitlines()
    return [line for line in lines if not STATEMENT.fullmatch(line)]


def make(variable, *symbols):
    return subprocess.run(
        ["make", "-sf", TREE / "external.mk", "BR_BUILDING=y",
         f"--eval=show: ; @echo $({variable})", *(f"{s}=y" for s in symbols)],
        capture_output=True, text=True, check=False)


class All(unittest.TestCase):
    def test_recipes_have_the_version_of_the_sources(self):
        self.assertEqual(RECIPE.stem, f"postbag_{VERSION}")
        self.assertEqual(make("POSTBAG_VERSION").stdout.strip(), VERSION)
        self.assertEqual(read(DIST / "debian/changelog").split()[1],
                         f"({VERSION})")

    def test_recipes_set_only_options_that_exist(self):
        known = set(re.findall(r"^(?:option|set)\((POSTBAG_\w+)", read(
            ROOT / "CMakeLists.txt") + read(DIST / "cmake/install.cmake"),
            re.MULTILINE))
        for path in (RECIPE, TREE / "package/postbag/postbag.mk",
                     DIST / "debian/rules"):
            used = set(re.findall(r"-D(POSTBAG_\w+)", read(path)))
            self.assertTrue(used, path)
            self.assertEqual(used - known, set(), path)


class Yocto(unittest.TestCase):
    def test_relay_package_has_a_user_and_a_folder_for_its_group(self):
        text = read(RECIPE).replace("\\\n", "")
        self.assertRegex(text, r"(?m)^inherit .*\buseradd\b")
        self.assertRegex(text, r"USERADD_PARAM:\$\{PN\}-relay = .*"
                               r"--user-group postbag")
        folder = re.escape("${localstatedir}/lib/postbag")
        self.assertRegex(text, rf"-m 2775 -g postbag \$\{{D\}}{folder}")
        self.assertRegex(text, rf"FILES:\$\{{PN\}}-relay = .*{folder}")

    def test_layer_has_only_statements(self):
        for path in (RECIPE, LAYER / "conf/layer.conf"):
            self.assertEqual(strange_lines(read(path)), [])

    def test_layer_turns_pahos_high_performance_build_off(self):
        text = read(RECIPE.parent.parent / "paho/paho-mqtt-c_%.bbappend")
        self.assertEqual(strange_lines(text), [])
        self.assertIn(':append = " -DPAHO_HIGH_PERFORMANCE=OFF"', text)
        self.assertIn("/recipes-*/*/*.bbappend",
                      read(LAYER / "conf/layer.conf"))

    def test_line_that_is_not_continued_is_noticed(self):
        self.assertTrue(strange_lines(read(RECIPE).replace(" \\\n", "\n", 1)))

    def test_task_is_shell(self):
        body, = SHELL.findall(read(RECIPE))
        subprocess.run(["sh", "-nc", re.sub(r"\$\{@.*?\}", "true", body)],
                       check=True)

    def test_recipe_finds_sources_and_licence(self):
        text = read(RECIPE)
        way, = re.findall(r'"\$\{THISDIR\}/(.*):"', text)
        self.assertEqual((RECIPE.parent / way).resolve(), ROOT)
        for name in re.findall(r"file://([^;]+)", text):
            self.assertTrue((ROOT / name).exists(), name)
        md5 = hashlib.md5((ROOT / "LICENSE").read_bytes()).hexdigest()
        self.assertIn(f"LICENSE;md5={md5}", text)


class Buildroot(unittest.TestCase):
    def configure(self, *chosen):
        """The symbols that are set when these, and no others, are chosen."""
        named = re.findall(r"BR2_\w+", read(TREE / "package/postbag/Config.in"))
        with tempfile.NamedTemporaryFile("w") as top:
            top.writelines(f'config {name}\n\tbool "of Buildroot"\n'
                           for name in named if not name.startswith(OURS))
            print(f'source "{TREE}/Config.in"', file=top, flush=True)
            config = kconfiglib.Kconfig(top.name)
        for name in named:
            config.syms[name].set_value("y" if name in chosen else "n")
        found = {name for name in named if config.syms[name].str_value == "y"}
        self.assertEqual(config.warnings, [])
        return found

    def test_each_choice_selects_what_it_is_built_with(self):
        for choice, option, needs in (("TLS", "WITH_TLS", {"openssl"}),
                                      ("ZLIB", "WITH_ZLIB", {"zlib"}),
                                      ("TOOLS", "TOOLS", set())):
            for state, more in (("OFF", ()), ("ON", (f"{OURS}_{choice}",))):
                symbols = self.configure(*TOOLCHAIN, OURS, *more)
                self.assertIn(f"-DPOSTBAG_{option}={state}",
                              make("POSTBAG_CONF_OPTS", *symbols).stdout)
                names = make("POSTBAG_DEPENDENCIES", *symbols).stdout.split()
                self.assertEqual(needs & set(names),
                                 needs if state == "ON" else set())
                self.assertLessEqual({
                    "BR2_PACKAGE_" + name.upper().replace("-", "_")
                    for name in names}, symbols)

    def test_command_comes_with_a_user_and_a_folder_for_its_group(self):
        def words(variable, *symbols):
            return make(f"strip $({variable})", OURS, *symbols).stdout.split()
        tools = f"{OURS}_TOOLS"
        self.assertEqual(words("POSTBAG_USERS", tools)[:4],
                         ["postbag", "-1", "postbag", "-1"])
        self.assertEqual(words("POSTBAG_PERMISSIONS", tools)[:5],
                         ["/var/lib/postbag", "d", "2775", "root", "postbag"])
        self.assertEqual(words("POSTBAG_USERS"), [])

    def test_toolchain_that_lacks_something_is_not_offered_it(self):
        for lacking in TOOLCHAIN:
            self.assertNotIn(
                OURS, self.configure(*set(TOOLCHAIN) - {lacking}, OURS))

    def test_uclibc_is_not_offered_it(self):
        self.assertNotIn(OURS, self.configure(
            *TOOLCHAIN, "BR2_TOOLCHAIN_USES_UCLIBC", OURS))

    def test_sqlite_that_does_not_sync_is_refused(self):
        done = make("POSTBAG_SITE", OURS, "BR2_PACKAGE_SQLITE_NO_SYNC")
        self.assertNotEqual(done.returncode, 0)
        self.assertIn("power cut", done.stderr)

    def test_package_turns_pahos_high_performance_build_off(self):
        self.assertEqual(make("PAHO_MQTT_C_CONF_OPTS", OURS).stdout.split(),
                         ["-DPAHO_HIGH_PERFORMANCE=FALSE"])
        self.assertEqual(make("PAHO_MQTT_C_CONF_OPTS").stdout.split(), [])

    def test_sqlite_is_built_with_fdatasync(self):
        self.assertEqual(make("SQLITE_CFLAGS", OURS).stdout.split(),
                         ["-DHAVE_FDATASYNC"])
        self.assertEqual(make("SQLITE_CFLAGS").stdout.split(), [])

    def test_package_sets_only_its_own_variables(self):
        """A rule of Buildroot's utils/check-package."""
        names = re.findall(r"^(\w+) *[+:?]?=", read(
            TREE / "package/postbag/postbag.mk"), re.MULTILINE)
        self.assertEqual({name.split("_")[0] for name in names}, {"POSTBAG"})

    def test_manual_rebuilds_the_packages_that_the_tree_changes(self):
        changed = re.findall(r"^(\w+?)_(?:CONF_OPTS|CFLAGS) \+=",
                             read(TREE / "external.mk"), re.MULTILINE)
        self.assertTrue(changed)
        for name in changed:
            self.assertIn(name.lower().replace("_", "-") + "-dirclean",
                          read(ROOT / "docs/getting-started.md"))

    def test_tree_finds_the_sources(self):
        self.assertIn("name: POSTBAG\n", read(TREE / "external.desc"))
        site = make("POSTBAG_SITE").stdout.strip()
        self.assertEqual(Path("/", site).resolve(), ROOT)


class Debian(unittest.TestCase):
    def test_packages_need_the_paho_that_the_manual_names(self):
        least = re.search(r"at least .* Paho ([\d.]+\d)",
                          read(ROOT / "docs/porting.md"))[1]
        linked = [stanza for stanza in read(DIST / "debian/control").split("\n\n")
                  if "${shlibs:Depends}" in stanza]
        self.assertTrue(linked)
        for stanza in linked:
            self.assertIn(f"libpaho-mqtt1.3 (>= {least})", stanza)


if __name__ == "__main__":
    VERSION = sys.argv[1]
    unittest.main(argv=sys.argv[:1])
