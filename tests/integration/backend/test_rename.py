# SPDX-License-Identifier: MIT
"""`postbag setup` refuses a new name while the server may lack messages under
the old one, and its advice delivers them to the real back end."""
import json
import re
import shlex
import subprocess
import unittest
from pathlib import Path

import rig
import test_command

USUAL_ACL = "topic readwrite gw/#\npattern readwrite gw/%u/#\n"


class Rename(test_command.Case):
    def setUp(self) -> None:
        super().setUp()
        self.acl = Path("acl").absolute()
        self.acl.write_text(USUAL_ACL)
        self.mosquitto = self.broker(lines=[f"acl_file {self.acl}"])
        self.set_up("--username=bench7")
        self.db = self.database()

    def postbag(self, *words: str, code: int = 0) -> str:
        return self.call(*words, code=code, program=[rig.COMMAND])

    def try_setup(self, *flags: str) -> subprocess.CompletedProcess[str]:
        Path("a.ini").unlink(missing_ok=True)
        return subprocess.run(
            [rig.COMMAND, "setup", self.mosquitto.uri(), "--offline",
             "--remote", "--db", self.db_path, "-c", "a.ini", *flags],
            capture_output=True, text=True, check=False)

    def edit(self, old: str, new: str) -> None:
        Path("a.ini").write_text(Path("a.ini").read_text().replace(old, new))

    def set_up(self, *flags: str) -> None:
        done = self.try_setup(*flags)
        self.assertEqual(done.returncode, 0, done.stderr)
        self.edit("start_jitter_ms = 5s", "start_jitter_ms = 1\nrun_dir = .")
        self.edit("ack_delay_ms = 10s", "ack_delay_ms = 20")

    def assert_refused(self) -> str:
        done = self.try_setup("--username=gw1")
        self.assertEqual(done.returncode, 1, done.stdout)
        self.assertIn('under the name "bench7"', done.stderr)
        self.assertFalse(Path("a.ini").exists())
        return done.stdout

    def start_relay(self) -> rig.Process:
        return self.keep(rig.Process(self.folder, "relay", [
            rig.COMMAND, "relay", "--config", "a.ini"]))

    def wait_for_state(self, topic: str, state: str) -> None:
        rig.wait_for(lambda: self.db.value(
            f"SELECT count(*) FROM outbox_status WHERE topic = '{topic}'"
            f" AND state = '{state}'"), f"{topic} is {state}")

    def set_acl(self, lines: str) -> None:
        self.mosquitto.end()
        self.acl.write_text(USUAL_ACL + lines)
        self.mosquitto = self.broker(lines=[f"acl_file {self.acl}"])

    def start_worker(self) -> None:
        self.worker = self.start("run", self.mosquitto.uri(), "--alone",
                                 "--db=backend.db")

    def has_delivered(self) -> bool:
        listed = self.postbag("ls", self.db_path)
        status = json.loads(self.postbag("status", self.db_path, "-ojson"))
        return (all(" published " in line for line in listed.splitlines()
                    if "gw/bench7/" in line)
                and status["destinations"][0]["unconfirmed"] == 0)

    def follow(self, advice: str, has_both: bool = False) -> None:
        """Takes the printed steps, with the new login."""
        self.set_acl("\n".join(re.findall(r"(?m)^ +((?:user|topic) .*)",
                                          advice)) + "\n")
        self.start_worker()
        flag, = re.findall(r"--name \w+ --offline --remote", advice)
        self.set_up("--username=gw1", *flag.split())
        requeue, once = re.findall(r"(?m)^    postbag (.*)", advice)
        self.postbag(*shlex.split(requeue))
        self.postbag(*shlex.split(once), code=5 * has_both)
        if has_both:
            relay = self.start_relay()
            rig.wait_for(self.has_delivered, "the receipts")
            relay.end()
        self.set_up("--username=gw1")

    def stored(self) -> list[tuple[str]]:
        return self.rows(1, "SELECT topic FROM postbag_message"
                         " WHERE topic NOT LIKE '%/health' ORDER BY 1")

    def put_urgent(self, topic: str, text: str = "x", code: int = 0) -> None:
        self.postbag("put", self.db_path, topic, "-m", text, "--priority=1",
                     code=code)

    def run_until(self, topic: str, state: str) -> None:
        relay = self.start_relay()
        self.wait_for_state(topic, state)
        relay.end()

    def test_first_setup_without_receipts_is_no_rename(self) -> None:
        self.db_path = str(Path("own.db").absolute())
        self.postbag("init", self.db_path)
        self.put_urgent("gw/evt/door")
        self.postbag("setup", self.mosquitto.uri(), "--offline", "--name=gw1",
                     "--no-receipts", "--db", self.db_path, "-c", "own.ini")

    def test_advice_delivers_unconfirmed_and_unsent_messages(self) -> None:
        self.put_urgent("gw/bench7/a")
        # The broker drops it for lack of a subscriber.
        self.run_until("gw/bench7/a", "published")
        self.assert_refused()
        self.put_urgent("gw/bench7/b")
        self.follow(self.assert_refused())
        self.assertEqual(self.stored(), [("gw/bench7/a",), ("gw/bench7/b",)])
        self.put_urgent("gw/gw1/c")
        self.put_urgent("gw/bench7/d", code=1)

    def test_advice_delivers_a_dead_message(self) -> None:
        self.mosquitto.end()
        self.mosquitto = self.broker(lines=["max_packet_size 1000"],
                                     port=self.mosquitto.port)
        self.put_urgent("gw/bench7/a", "x" * 2000)
        self.run_until("gw/bench7/a", "dead")
        self.follow(self.assert_refused())
        self.assertEqual(self.stored(), [("gw/bench7/a",)])

    def test_advice_works_with_messages_under_both_names(self) -> None:
        self.put_urgent("gw/bench7/a")
        self.run_until("gw/bench7/a", "published")
        self.edit("bench7", "gw1")
        relay = self.start_relay()
        relay.wait_err("refused a message")
        relay.end()
        self.put_urgent("gw/gw1/b")
        self.follow(self.assert_refused(), has_both=True)
        self.assertEqual(self.stored(), [("gw/bench7/a",)])
        self.set_acl("")
        self.worker.end()
        self.start_worker()
        self.set_up("--username=gw1")
        self.postbag("relay", "--config", "a.ini", "--once")
        self.assertEqual(self.stored(), [("gw/bench7/a",), ("gw/gw1/b",)])

    def test_unsent_message_or_kept_reply_alone_is_enough(self) -> None:
        self.db.rows("INSERT INTO inbox(consumer, id, topic, payload,"
                     " content_hash, response_topic, received_ms) VALUES ('a',"
                     " '1', 't', x'', zeroblob(32), 'gw/bench7/res/a', 0)")
        self.postbag("inbox", "done", self.db_path, "1", "-mx")
        self.assert_refused()
        self.db.rows("DELETE FROM inbox_reply")
        self.put_urgent("gw/bench7/a")
        self.assert_refused()
        for words in ("add temporary", "remove main --yes", "add main",
                      "remove temporary --yes"):
            verb, *rest = words.split()
            self.postbag("dest", verb, self.db_path, *rest)
        self.set_up("--username=gw1")

    def test_unchanged_name_may_have_messages_of_other_devices(self) -> None:
        self.edit("topic_prefixes = gw/bench7/", "topic_prefixes = gw/")
        relay = self.start_relay()
        relay.wait_err("subscribed")
        relay.end()
        self.put_urgent("gw/child/a")
        self.set_up("--username=bench7")


if __name__ == "__main__":
    unittest.main()
