# SPDX-License-Identifier: MIT
"""Tests that a gateway can fall back to 0.9.0 while a command keeps crashing
its handler. The firmware is the starter, linked with either library."""
import subprocess
import sys
from pathlib import Path

import release
import released
import rig

sys.path.append(str(release.HERE.parent / "integration"))
import test_starter_product as product  # noqa: E402

WITHOUT_BUG = [(name, mark, code.replace(
    "_exit(99);", 'return postbag_reply_text(w, cmd, "works");'))
    for name, mark, code in product.UPDATE]
NEW_TRIGGER = ("schema: trigger outbox_limit_bytes is not as this library"
               " writes it")


class Crashes(product.WithUpdate):
    def build_old(self, edits):
        old = Path(released.command("0.9.0")).parents[1]
        libraries = [next(old.rglob(f"libpostbag{part}.a"))
                     for part in ("_paho", "_linux", "")]
        return self.build(product.STARTER, edits, libraries + [
            word for word in product.LINK if word.startswith(("-l", "-p"))])

    def verify_with_both(self, has_new_trigger):
        """An older verify reports today's trigger of max_bytes, until its own
        relay has started. It may report nothing else."""
        self.verify()
        done = subprocess.run(
            [released.command("0.9.0"), "verify", self.db_path], text=True,
            capture_output=True, check=False)
        self.assertEqual(done.returncode, 6 if has_new_trigger else 0,
                         done.stdout)
        if has_new_trigger:
            self.assertEqual([line for line in done.stdout.splitlines()
                              if not line.startswith(("main: ", "  dropped"))],
                             [NEW_TRIGGER])

    def test_fallback_between_two_crashes_and_forward_again(self):
        old = self.build_old(product.UPDATE)
        topic = self.send_crash()
        # 0.9.0 records each crash as if it were the first in a row.
        for program in old, self.update, old, self.update:
            self.wait_crash(self.start(program))
            self.verify_with_both(has_new_trigger=program != old)
        self.check_crashes_end(topic)
        self.verify_with_both(has_new_trigger=True)
        self.assertEqual(
            self.db.value("SELECT attempts FROM inbox WHERE id = '1'"), 5)

    def test_old_firmware_without_the_bug_runs_the_command(self):
        old = self.build_old(WITHOUT_BUG)
        topic = self.send_crash()
        self.wait_crash(self.start(self.update))
        with self.running(old):
            self.assertEqual(self.wait_answer(topic), "works")
        self.verify_with_both(has_new_trigger=False)


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "mosquitto_sub", "stdbuf", "cc")
    rig.main()
