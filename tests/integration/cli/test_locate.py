# SPDX-License-Identifier: MIT
"""Tests how subcommands find the database and the relay's state file.  The
cases include --config in place of the DB argument, and a /run that is not
writable."""
import glob
import os
import shutil
import subprocess
import unittest

from harness import (DEADLINE_S, NOT_FOUND, OK, POSTBAG, USAGE, RelayCase, end,
                     wait_for)


class Locate(RelayCase):
    def test_config_flag_supplies_the_database_path_and_the_run_dir(self):
        self.relay(self.broker().port)
        config = self.path("gw.ini")
        self.ok("put", "-c", config, "gw/t", "-m", "x")
        self.wait_for_status(link="up", delivered=1)
        self.assertRegex(self.ok("status", "-c", config), "link +up\n")
        self.assertIn("POSTBAG OK", self.ok("check", "--config", config))
        self.assertIn("gw/t", self.ok("show", "1", "-c", config))
        self.assertIn("MQTT 5", self.ok("doctor", "-c", config))
        self.refused(USAGE, "stands for DB", "status", self.db, "-c", config)
        self.refused(NOT_FOUND, "no.ini", "ls", "-c", self.path("no.ini"))
        self.refused(3, "db is missing", "check", "-c", "/dev/null")

    def test_pause_subcommand_uses_the_configured_dest_but_put_does_not(self):
        self.ok("dest", "add", self.db, "cloud")
        config = self.config(1, more="[postbag]\ndest = cloud\n")
        self.ok("init", "-c", config)
        self.ok("put", "-c", config, "t", "-m", "x")
        self.ok("pause", "-c", config)
        self.assertEqual(
            {d["dest"]: (d["pending"], d["paused"])
             for d in self.json("status", self.db)["destinations"]},
            {"main": (1, 0), "cloud": (1, 1)})

    def test_ls_requires_only_the_variables_that_the_db_path_uses(self):
        config = self.write("v.ini", (
            "[variables]\nID = env:UNSET_ID\nDIR = env:DB_DIR\n"
            "[postbag]\ndb = ${DIR}/gw.db\nsource = /gw/${ID}\n"))
        self.ok("ls", "-c", config, env={"DB_DIR": self.folder})
        self.refused(USAGE, "DB_DIR is not set", "ls", "-c", config)
        several = self.write("s.ini", "[postbag]\ndb = /data/*/app.db\n")
        self.refused(USAGE, "db has a *", "ls", "-c", several)

    @unittest.skipUnless(os.geteuid() == 0, "needs root to change the user")
    def test_status_finds_the_state_file_of_a_relay_run_by_another_user(self):
        user = 200000 + os.getpid() % 50000
        try:
            for path in (self.folder, *glob.glob(self.folder + "/*")):
                os.chown(path, user, user)
        except OSError:
            self.skipTest("this namespace has no other users")
        folders = f"/dev/shm/postbag-{user}-*"
        self.addCleanup(
            lambda: [shutil.rmtree(path) for path in glob.glob(folders)])
        foreign = folders.replace("*", "000000")
        os.mkdir(foreign)
        os.chmod(foreign, 0o777)
        command = shutil.copy(POSTBAG, self.folder)
        as_user = {"user": user, "group": user, "extra_groups": []}
        relay = subprocess.Popen(
            [command, "relay", self.db, "--uri",
             f"tcp://127.0.0.1:{self.broker().port}"],
            stderr=subprocess.DEVNULL, **as_user)
        self.addCleanup(end, relay)
        wait_for(lambda: "link         up" in self.ok("status", self.db),
                 "the link is up")
        subprocess.run([command, "check", self.db], check=True,
                       capture_output=True, **as_user)
        self.assertEqual(os.listdir(foreign), [])


UNSHARE = ["unshare", "--mount", *["--map-root-user"] * (os.geteuid() != 0)]


@unittest.skipUnless(
    shutil.which("unshare") and subprocess.run(
        [*UNSHARE, "mount", "--bind", "/etc", "/etc"],
        stderr=subprocess.DEVNULL).returncode == 0, "needs a mount namespace")
class OnlyConfiguration(RelayCase):
    def setUp(self):
        super().setUp()
        os.makedirs(self.path("etc/postbag"))
        if os.path.exists("/etc/ld.so.cache"):
            shutil.copy("/etc/ld.so.cache", self.path("etc"))
        self.id = self.put("gw/door", "x")
        self.sql("INSERT INTO inbox(consumer, source, id, content_hash, state,"
                 " topic, payload, received_ms) VALUES"
                 " ('c', '', 'c1', zeroblob(32), 'due', 'cmd/open', 'x', 1)")

    def install(self, name, port=1):
        return shutil.move(self.config(port), self.path("etc/postbag/" + name))

    def says(self, code, text, line):
        """Runs postbag with the arguments in `line`, while the test's folder
        "etc" is mounted on /etc. Asserts that it exits with `code` and prints
        `text`."""
        result = subprocess.run(
            [*UNSHARE, "sh", "-c", 'mount --bind etc /etc && exec "$@"', "sh",
             POSTBAG, *line.split()], cwd=self.folder, text=True, check=False,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            timeout=DEADLINE_S)
        self.assertEqual(result.returncode, code, (line, result.stdout))
        self.assertIn(text, result.stdout)

    def test_read_only_subcommands_default_to_the_single_ini_file_in_etc(self):
        self.install("gateway.ini", self.broker().port)
        self.install("gateway.ini.old")
        for line, text in {
                "status": self.db, "top --count 1": self.db, "ls": "gw/door",
                "metrics": "postbag_", "tail": "gw/door", "dead ls": "SEQ",
                "show 1": "gw/door", f"dead show {self.id}": "gw/door",
                "lost ls": "FIRST", "dest ls": "main", "inbox ls": "cmd/open",
                "inbox show 1": "cmd/open", "inbox show --id c1": "cmd/open",
                "verify": "sound", "doctor": "MQTT 5"}.items():
            self.says(OK, text, line)
        self.says(2, "no relay is running", "check")

    def test_subcommands_that_write_need_a_database_or_config_argument(self):
        self.install("gateway.ini")
        for line in ("init", "put t -m x", "pause", "purge --yes", "vacuum",
                     "dead requeue --all", "inbox next c", "inbox done 1",
                     "archive --to -", "migrate", "doctor --salvage new.db"):
            self.says(USAGE, "missing argument", line)
        self.says(USAGE, "--config", "relay --once")

    def test_ambiguous_number_argument_is_taken_as_the_database_path(self):
        self.install("gateway.ini")
        self.says(NOT_FOUND, "7: No such file", "ls 7")
        self.says(NOT_FOUND, "7: No such file", "inbox show 7 --id c1")
        self.says(USAGE, "missing argument", "show gw.db")

    def test_database_argument_is_required_unless_etc_has_one_ini_file(self):
        self.says(USAGE, "/etc/postbag has no *.ini", "status")
        self.install("b.ini")
        self.install("a.ini")
        self.says(USAGE, "has several files: a.ini, b.ini\n", "show 1")
        self.says(3, "has several files", "check")
        self.says(OK, "gw/door", "ls gw.db")
        shutil.rmtree(self.path("etc/postbag"))
        self.says(USAGE, "/etc/postbag has no *.ini", "ls")


if __name__ == "__main__":
    unittest.main()
