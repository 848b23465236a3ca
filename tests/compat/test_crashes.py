# SPDX-License-Identifier: MIT
# ctest: prove
"""Tests that a gateway can fall back while a command keeps crashing its
handler. The firmware is the starter of either release."""
import subprocess
import sys

import git_history
import release
import released
import rig

sys.path.append(str(release.HERE.parent / "integration"))
import test_starter_product as product

WITHOUT_BUG = [(name, mark, code.replace(
    "_exit(99);", 'return postbag_reply_text(w, cmd, "works");'))
    for name, mark, code in product.UPDATE]


class Crashes(product.WithUpdate):
    def build_old(self, edits):
        source = released.source()
        build = git_history.built(released.LAST)
        link = [next(build.rglob(f"libpostbag{part}.a"))
                for part in ("_paho", "_linux", "")]
        link += [word for word in product.LINK if word[:2] in ("-l", "-p")]
        return self.build(source / "boards/starter/src", edits, link, source)

    def verify_with_both(self):
        self.verify()
        subprocess.run([released.command(), "verify", self.db_path],
                       check=True)

    def test_fallback_between_two_crashes_and_forward_again(self):
        old = self.build_old(product.UPDATE)
        topic = self.send_crash()
        self.verify_with_both()
        self.wait_crash(self.start(old))
        self.verify_with_both()
        self.check_crashes_end(topic)
        self.verify_with_both()
        self.assertEqual(
            self.db.value("SELECT attempts FROM inbox WHERE id = '1'"), 2)

    def test_old_firmware_without_the_bug_runs_the_command(self):
        old = self.build_old(WITHOUT_BUG)
        topic = self.send_crash()
        with self.running(old):
            self.assertEqual(self.wait_answer(topic), "works")
        self.verify_with_both()


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub", "mosquitto_sub", "stdbuf", "cc")
    rig.main()
