# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND NOT BUILD_SHARED_LIBS AND NOT
#   POSTBAG_SANITIZE
"""Mounts as devices have them: a root that is read-only, a database in RAM."""
import os
import subprocess

import rig
from test_disk_full import Volume, need_mounts

# In a namespace of its own nothing can be written but the folder $0.
READ_ONLY = """set -e; unset TMPDIR SQLITE_TMPDIR; cd /
mount --bind "$0" "$0"
for folder in / /run /tmp /var/tmp; do
    mount -o remount,bind,ro "$(stat -c %m $folder/)"
    test ! -w $folder
done
exec "$@"
"""


class Days(rig.Case):
    def read_only(self):
        return ["unshare", "--mount", "sh", "-c", READ_ONLY, self.folder]

    def command(self, *words, code=0, env=()):
        done = subprocess.run(
            [*self.read_only(), "env", *env, rig.COMMAND, *words],
            capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stderr

    def test_read_only_root_sends_receives_and_purges(self):
        broker = self.broker()
        self.command("init", self.db_path)
        own = self.database()
        own.put_many(1000, 1500, 2000)
        gateway = self.gateway(broker.uri(), "work=20", "commands=cmd",
                               "run_dir=/run/postbag", "ack_delay_ms=10",
                               prefix=self.read_only())
        gateway.wait_out("worked")
        gateway.wait_err("subscribed")
        self.publish(broker, "cmd", rig.event("1"))
        self.assertEqual(own.wait_settled()["delivered"], 1520)
        rig.wait_for(lambda: own.rows("SELECT 1 FROM effect"), "its effect")
        rig.wait_for(lambda: own.value("SELECT count(*) FROM outbox") < 600,
                     "the log is purged")
        self.assertEqual(gateway.end(), 0)
        self.assertIn("the live state cannot be written", gateway.err())
        self.assertNotIn("housekeeping:", gateway.err())

    def test_read_only_root_without_tmp_says_what_it_lacks(self):
        self.command("init", self.db_path, "--prepare", "4194304")
        own = self.database()
        own.put_many(1, 1500, 2000)
        own.connection.close()
        for command in ("status", "verify", "doctor"):
            self.command(command, self.db_path)
        self.assertIn("set SQLITE_TMPDIR",
                      self.command("vacuum", self.db_path, code=1))
        self.command("vacuum", self.db_path,
                     env=[f"SQLITE_TMPDIR={self.folder}"])

    def test_database_in_ram_is_warned_of_and_one_on_a_disk_is_not(self):
        for kind, warnings in (("tmpfs", 1), ("ext4-1024", 0)):
            volume = Volume(self.folder, kind)
            self.addCleanup(volume.remove)
            self.db_path = os.path.join(volume.at, "gw.db")
            gateway = self.gateway(rig.nowhere(), name=kind)
            self.assertEqual(gateway.end(), 0)
            self.assertEqual(gateway.err().count("is in RAM"), warnings)


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "unshare", "mkfs.ext4")
    need_mounts()
    rig.main()
