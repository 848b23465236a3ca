# SPDX-License-Identifier: MIT
# A sanitizer does not work under strace.
# ctest if: NOT POSTBAG_SANITIZE
# ctest: prove
"""Option single_process: no shared memory, and nobody else gets in."""
import os
import sqlite3
import subprocess

import rig


class SingleProcess(rig.Case):
    single_process = True

    def command(self, name, *words):
        return subprocess.run(
            [rig.COMMAND, name, self.db_path, "--wait", "20", *words],
            capture_output=True, text=True, check=False, timeout=rig.WAIT_S)

    def test_second_process_is_told_and_leaves_nothing(self):
        firmware = self.gateway(rig.nowhere(), "single_process=1", "work=3")
        firmware.wait_out("worked")
        for words in (["status"], ["status", "--single-process"],
                      ["put", "t", "-m", "x"],
                      ["doctor", "--salvage", self.db_path + ".new"]):
            done = self.command(*words)
            self.assertEqual(done.returncode, 4, (words, done.stderr))
            self.assertIn("single_process", done.stderr)
        plain = sqlite3.connect(self.db_path, timeout=0)
        with self.assertRaisesRegex(sqlite3.OperationalError, "locked"):
            plain.execute("SELECT * FROM outbox")
        plain.close()
        self.assertFalse(os.path.exists(self.db_path + "-shm"))
        firmware.kill()
        self.assertIn("3 put", self.command("verify").stdout)

    def test_it_does_not_start_beside_another_process(self):
        self.gateway(rig.nowhere())
        done = subprocess.run(
            [rig.GATEWAY, self.db_path, f"uri={rig.nowhere()}", "client_id=b",
             "single_process=1"], capture_output=True, text=True, check=False,
            timeout=4 * rig.WAIT_S)
        self.assertEqual(done.returncode, 1)
        self.assertIn("another process has it open", done.stderr)

    def test_old_shm_hides_nothing_when_the_option_is_off_again(self):
        for life, option in enumerate((0, 1, 0)):
            firmware = self.gateway(rig.nowhere(), f"single_process={option}",
                                    "work=5", name=f"gateway{life}")
            firmware.wait_out("worked")
            firmware.kill()
        self.assertIn("15 put", self.command("verify").stdout)

    def calls_of_a_relay(self, option):
        """It finds its database by a *, and sends what the command has put."""
        broker = self.broker()
        sub = self.subscriber(broker)
        for words in (["init"], ["put", "t", "-m", "x"]):
            done = self.command(*words, "--single-process", "--sector-padding")
            self.assertEqual(done.returncode, 0, done.stderr)
        config, trace = (os.path.join(self.folder, n) for n in ("ini", "trace"))
        with open(config, "w", encoding="utf-8") as file:
            file.write(f"[postbag]\ndb = {self.folder}/*.db\nrun_dir = none\n"
                       f"single_process = {option}\n"
                       f"[mqtt]\nuri = {broker.uri()}\nclient_id = %n\n")
        subprocess.run(
            ["strace", "-f", "-y", "-o", trace, "-e", "trace=%file,%memory",
             rig.COMMAND, "relay", "--once", "--config", config],
            check=True, capture_output=True, timeout=rig.WAIT_S)
        sub.wait_payload("x")
        with open(trace, encoding="utf-8") as file:
            return "".join(line for line in file if self.db_path in line)

    def test_no_call_names_a_shm_or_maps_a_file_of_the_database(self):
        calls = self.calls_of_a_relay(1)
        self.assertIn("gw.db-wal", calls)
        self.assertNotRegex(calls, r"gw\.db-shm| mmap")

    def test_control_without_the_option_the_shm_is_mapped(self):
        self.assertRegex(self.calls_of_a_relay(0), r" mmap.*gw\.db-shm")


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_sub", "stdbuf", "strace")
    rig.main()
