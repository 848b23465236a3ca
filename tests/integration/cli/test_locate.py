# SPDX-License-Identifier: MIT
"""--config in place of DB, and the live state without a writable /run."""
import glob
import os
import shutil
import subprocess
import unittest

from harness import NOT_FOUND, POSTBAG, USAGE, RelayCase, end, wait_for


class Locate(RelayCase):
    def test_config_stands_for_database_and_run_dir(self):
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

    def test_dest_of_the_file_is_the_default_except_for_put(self):
        self.ok("dest", "add", self.db, "cloud")
        config = self.config(1, more="[postbag]\ndest = cloud\n")
        self.ok("init", "-c", config)
        self.ok("put", "-c", config, "t", "-m", "x")
        self.ok("pause", "-c", config)
        self.assertEqual(
            {d["dest"]: (d["pending"], d["paused"])
             for d in self.json("status", self.db)["destinations"]},
            {"main": (1, 0), "cloud": (1, 1)})

    def test_only_the_variables_of_the_location_are_needed(self):
        config = self.write("v.ini", (
            "[variables]\nID = env:UNSET_ID\nDIR = env:DB_DIR\n"
            "[postbag]\ndb = ${DIR}/gw.db\nsource = /gw/${ID}\n"))
        self.ok("ls", "-c", config, env={"DB_DIR": self.folder})
        self.refused(USAGE, "DB_DIR is not set", "ls", "-c", config)
        several = self.write("s.ini", "[postbag]\ndb = /data/*/app.db\n")
        self.refused(USAGE, "db has a *", "ls", "-c", several)

    @unittest.skipUnless(os.geteuid() == 0, "needs root to change the user")
    def test_relay_of_another_user_is_found_in_its_own_folder(self):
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
        wait_for(lambda: "link         up" in self.ok("status", self.db), "up")
        subprocess.run([command, "check", self.db], check=True,
                       capture_output=True, **as_user)
        self.assertEqual(os.listdir(foreign), [])


if __name__ == "__main__":
    unittest.main()
