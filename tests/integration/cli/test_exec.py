# SPDX-License-Identifier: MIT
"""Tests how `postbag relay` handles commands by running the programs that are
configured in [consumer NAME] sections."""
import json
import os
import re
import signal
import sys
import unittest
from unittest import mock

from consumer_case import ENGINE, ConsumerCase, section, versioned
from harness import DEADLINE_S, OK, USAGE, wait_for
import rig

WAITS = "echo $$ >pid; until [ -e go ]; do sleep 0.05; done; echo ran >>runs"
ODD = "'a' \"b\" $(touch pwned) `touch pwned`; \\ * é"


def is_running(pid):
    try:
        with open(f"/proc/{pid}/stat", encoding="utf-8") as file:
            return file.read().rpartition(") ")[2][0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


def variables(data):
    return dict(item.split("=", 1) for item in data.decode().split("\0")[:-1])


class DoneWhen(ConsumerCase):
    def test_repeated_command_gets_a_reply_but_its_script_runs_only_once(self):
        python = self.write("act.py", f"""import os, sys
with open({self.path("py")!r}, "a") as file:
    print(os.environ["POSTBAG_ID"], sys.stdin.read(), file=file)
print("python did it", end="")
""")
        shell = self.script("act.sh", 'echo "$POSTBAG_ID $(cat)" >>sh\n'
                            "printf 'shell did it'")
        self.start(section("py", f"{sys.executable} -S {python}"),
                   section("sh", shell, "reply_content_type = text/plain"))
        for count, name in enumerate(("py", "py", "sh", "sh"), 1):
            self.send(name, "c7", b"open",
                      "-D", "publish", "correlation-data", "abc")
            replies = self.wait_for_replies(count)
        self.assertEqual(
            [(r.payload, r.content_type, r.correlation) for r in replies],
            2 * [(b"python did it", "", "abc")] +
            2 * [(b"shell did it", "text/plain", "abc")])
        self.wait_for_inbox("state, seen", ("done", 2), ("done", 2))
        self.assertEqual([self.read("py"), self.read("sh")],
                         2 * [b"c7 open\n"])

    def test_special_bytes_in_payload_and_topic_reach_the_program_intact(self):
        self.start(section("a", self.script("a", "env -0 >env; cat")))
        payloads = (ODD.encode() + b"\n\0\r\n\n", b"", 256 * bytes(range(256)))
        for count, payload in enumerate(payloads, 1):
            self.send("a/" + ODD, ODD + str(count), payload,
                      "-D", "publish", "user-property", "note", ODD)
            self.assertEqual(self.wait_for_replies(count)[-1].payload, payload)
        env = variables(self.read("env"))
        self.assertEqual(env["POSTBAG_TOPIC"], "cmd/a/" + ODD)
        self.assertEqual(env["POSTBAG_ID"], ODD + "3")
        self.assertEqual(json.loads(env["POSTBAG_HEADERS"])["note"], ODD)
        self.assertFalse(os.path.exists(self.path("pwned")))

    def test_program_gets_the_current_and_previous_version_of_its_key(self):
        self.start(section("a", self.script(
            "a", 'printf "$POSTBAG_KEY $POSTBAG_KEY_VERSION'
            ' ${POSTBAG_PREVIOUS_VERSION-unset}"')))
        for version in ("4", "7"):
            self.send("a", "c" + version, b"", *versioned(version))
        self.assertEqual([r.payload for r in self.wait_for_replies(2)],
                         [b"k 4 unset", b"k 7 4"])

    def test_command_with_a_nul_in_its_topic_or_properties_becomes_dead(self):
        """The broker is a mock, because mosquitto does not pass on topics or
        properties with a NUL or a control character."""
        broker = rig.FakeBroker(self.folder)
        self.addCleanup(broker.clean_up)
        self.running = self.relay(broker.port, more=ENGINE + section(
            "a", self.script("a", "env -0 >env")))
        broker.wait_log("< SUBSCRIBE")
        with_nul = ("cmd/a/x\0y p id=1", "cmd/a p id=2\0x", "cmd/a p id=2\0y",
                    "cmd/a p id=3 partitionkey=k\0x", "cmd/a p id=4 ct=t\0x",
                    "cmd/a p id=5 n\0x=v", "cmd/a p id=6 rt=res/\0x")
        for line in (*with_nul, "cmd/a/x\1y\x1b p id=2"):
            broker.tell("publish " + line)
        self.wait_for_inbox("state, error LIKE '%contains a NUL%'",
                            *len(with_nul) * [("dead", 1)], ("done", None))
        self.assertEqual(variables(self.read("env"))["POSTBAG_TOPIC"],
                         "cmd/a/x\1y\x1b")
        self.assertEqual(len(self.json("inbox", "ls", self.db)), 8)
        self.ok("verify", self.db)

    def test_attributes_too_large_for_the_environment_are_refused(self):
        self.start(section("a", "true"))
        self.send("a", "1", b"", *(
            word for name in range(os.sysconf("SC_PAGESIZE") // 1024)
            for word in ("-D", "publish", "user-property", str(name),
                         50000 * "x")))
        self.wait_for_inbox("state, attempts", ("dead", 1))
        self.wait_for_log("too large for the environment")


class Programs(ConsumerCase):
    def test_exit_status_of_a_program_decides_the_state_of_its_command(self):
        # Each program maps to its command's final state, the number of
        # attempts, and a text that the relay must log.
        cases = {
            "sh -c 'exit 65'": ("dead", 1, "exited with 65"),
            "sh -c 'echo oh >&2; exit 1'": ("dead", 2, ": oh\n"),
            "sh -c '[ $POSTBAG_ATTEMPT = 2 ]'": ("done", 2, "exited with 1"),
            "sh -c 'kill -TERM $$'": ("dead", 2, "died of signal 15"),
            "/no/such/file": ("dead", 2, "cannot run /no/such/file: No such"),
            "yes\nexec_timeout_ms = 100": ("dead", 2, "after exec_timeout_ms"),
            # This program exits without reading its input.
            "true": ("done", 1, ""),
            "sh -c 'seq 200000 >&2'": ("done", 1, ": 200000\n"),
        }
        self.start("max_payload = 1M\n",
                   *(section(i, program) for i, program in enumerate(cases)))
        for i in range(len(cases)):
            self.send(str(i), "1", bytes(200000))
        self.wait_for_inbox("state, attempts",
                            *(case[:2] for case in cases.values()))
        log = self.running.log_text()
        for *_, text in cases.values():
            self.assertIn(text, log)
        self.assertIn("exec: /no/such/file is missing", log)
        self.assertLess(log.count("\n"), 60)
        self.assertEqual([r.payload for r in self.wait_for_replies(3)],
                         3 * [b""])

    def test_first_output_line_of_a_program_is_the_rejection_reason(self):
        self.start("reply_dead = 1\n", section("a", self.script("a", """
            echo private >&2
            printf 'no %s here\\r\\nmore' "$POSTBAG_NAME"; exit "$(cat)"
            """)))
        self.send("a/valve", "1", b"65")
        self.send("a/valve", "2", b"1")
        rejected, failed = self.wait_for_replies(2)
        self.assertIn("status:rejected reason:no valve here",
                      rejected.properties)
        self.assertIn("status:failed reason:its work had begun specversion",
                      failed.properties)
        self.assertNotRegex(rejected.properties, "private|more")

    def test_only_a_programs_own_rejection_raises_no_problem(self):
        self.start("reply_dead = 1\n",
                   section("a", self.script("a", "exit 65")),
                   section("b", self.script("b", "exit 1")))
        finding = 'check="inbox"'
        self.send("a", "1")
        self.assertIn("status:rejected",
                      self.wait_for_replies(1)[0].properties)
        self.assertNotIn(finding, self.ok("metrics", self.db))
        self.send("b", "2")
        self.assertIn("status:failed", self.wait_for_replies(2)[1].properties)
        self.assertIn(finding, self.ok("metrics", self.db))

    def test_log_shows_stderr_and_advice_when_a_program_dies_of_sigsys(self):
        self.start(section("a", self.script(
            "a", r"ulimit -c 0; printf 'one\n\nhalf' >&2; kill -SYS $$"),
            "max_attempts = 1"))
        self.send("a", "1")
        self.wait_for_log("see SystemCallFilter")
        self.assertEqual(
            re.findall("command 1: (.*)", self.running.log_text())[:2],
            ["one", "half"])

    def test_sender_learns_that_its_command_is_too_large(self):
        self.start("reply_dead = 1\n", section("a", "true"))
        self.send("a", "1", bytes(410000))
        self.assertRegex(self.wait_for_replies(1)[0].properties,
                         "rejected reason:payload .* max_payload")
        self.wait_for_inbox("state", ("dead",))
        self.ok("verify", self.db)

    def test_hung_program_and_its_child_are_killed_at_the_timeout(self):
        hangs = self.script(
            "hangs", "trap '' TERM; sleep 600 & echo $! $$ >pids; wait")
        self.start(section("a", hangs, "exec_timeout_ms = 1s"),
                   section("b", "echo -n b"))
        self.send("a", "1")
        pids = wait_for(lambda: self.read("pids").split(),
                        "the program starts")
        self.send("b", "2")
        self.assertEqual(self.wait_for_replies(1)[0].payload, b"b")
        self.wait_for_log("killed after exec_timeout_ms")
        wait_for(lambda: not any(is_running(int(p)) for p in pids),
                 "the program and its child end")
        self.wait_for_inbox("state", ("dead",), ("done",))

    def test_background_child_neither_delays_the_reply_nor_is_killed(self):
        self.start(section("a", self.script(
            "a", "sleep 600 & echo $! >pid; printf soon")))
        self.send("a", "1")
        self.assertEqual(self.wait_for_replies(1)[0].payload, b"soon")
        pid = int(self.read("pid"))
        self.assertTrue(is_running(pid))
        os.kill(pid, signal.SIGKILL)

    def test_program_inherits_no_descriptor_signal_state_or_secret(self):
        with mock.patch.dict(os.environ, TOKEN="secret", TZ="UTC"):
            self.start(section("0", "ls /proc/self/fd"),
                       section("1", "env -0"),
                       section("2", "grep ^Sig[BI] /proc/self/status"))
        for i in range(3):
            self.send(str(i), "1", b"", "-D", "publish", "user-property",
                      "partitionkey", "k", "-D", "publish", "user-property",
                      "keyversion", "7")
            replies = self.wait_for_replies(i + 1)
        fds, env, signals = (reply.payload for reply in replies)
        # The program `ls` itself opens descriptor 3, to read the directory.
        self.assertEqual(fds.split(), [b"0", b"1", b"2", b"3"])
        self.assertEqual([int(mask, 16) & 0x7fffffff
                          for mask in signals.split()[1::2]], [0, 0])
        self.assertNotIn(b"secret", env)
        wanted = {"TZ": "UTC", "POSTBAG_DB": self.db, "POSTBAG_ID_HEX": "31",
                  "POSTBAG_CONSUMER": "1", "POSTBAG_KEY": "k",
                  "POSTBAG_KEY_VERSION": "7", "POSTBAG_PREVIOUS_VERSION": None}
        self.assertEqual({n: variables(env).get(n) for n in wanted}, wanted)

    def test_exec_line_is_split_at_blanks_outside_quotes(self):
        cases = {
            """printf [%s] a 'b  c' "it's" '' x"y z" $HOME \\n ; note""":
                b"[a][b  c][it's][][xy z][$HOME][\\n]",
            "printf [%s] 'a ; b' '#' a#b '|' # note": b"[a ; b][#][a#b][|]",
            '"printf [%s] whole" # note': b"[whole]",
            '"' + self.script("my program", "printf path") + '"': b"path",
        }
        self.start(*(section(i, program) for i, program in enumerate(cases)))
        for i, wanted in enumerate(cases.values()):
            self.send(str(i), "1")
            self.assertEqual(self.wait_for_replies(i + 1)[-1].payload, wanted)

    def test_program_does_not_run_again_if_its_reply_cannot_be_queued(self):
        self.ok("pause", self.db)
        self.start("max_rows = 8\n", section(
            "a", self.script("a", "echo $POSTBAG_ID >>runs; printf ok")))
        self.put_many(7)
        self.send("a", "1", reply_to="elsewhere")
        self.send("a", "2")
        self.send("a", "3")
        self.wait_for_inbox("state, error", *3 * [("done", None)])
        self.ok("resume", self.db)
        self.assertEqual([r.payload for r in self.wait_for_replies(2)],
                         2 * [b"ok"])
        self.assertEqual(self.read("runs"), b"1\n2\n3\n")
        self.wait_for_log("option reply_topics does not allow")
        # Repeat command 1, now with an allowed reply topic. It must get its
        # reply without running again.
        self.send("a", "1")
        self.assertEqual(self.wait_for_replies(3)[2].payload, b"ok")
        self.assertEqual(self.read("runs"), b"1\n2\n3\n")


class Lifecycle(ConsumerCase):
    def start_waiting(self):
        self.start(section("a", self.script("a", WAITS)))
        self.send("a", "1")
        return int(wait_for(lambda: self.read("pid"), "the program starts"))

    def test_reload_changes_consumers_after_the_running_program_ends(self):
        self.start_waiting()
        self.config(self.mosquitto.port, more=ENGINE + section("b", "echo b"))
        self.running.process.send_signal(signal.SIGHUP)
        self.write("go", "")
        self.wait_for_log("consumer a was removed")
        self.mosquitto.wait_err("Sending UNSUBACK to gw-commands\n")
        self.mosquitto.wait_err("Sending SUBACK to gw-commands\n", 2)
        self.send("b", "2")
        self.wait_for_replies(2)
        self.config(self.mosquitto.port, more=ENGINE + section("b", "echo c"))
        self.running.process.send_signal(signal.SIGHUP)
        wait_for(lambda: self.running.log_text().count("relaying") == 3,
                 "the second reload")
        self.send("b", "3")
        self.assertEqual([r.payload for r in self.wait_for_replies(3)],
                         [b"", b"b\n", b"c\n"])
        self.assertEqual(self.read("runs"), b"ran\n")

    def test_program_ended_by_a_relay_stop_is_rerun_by_the_next_relay(self):
        pid = self.start_waiting()
        self.assertEqual(self.running.stop(), OK)
        self.assertFalse(is_running(pid))
        self.assertIn("the relay is stopping", self.running.log_text())
        self.write("go", "")
        self.relay(self.mosquitto.port,
                   more=ENGINE + section("a", self.path("a")))
        self.wait_for_inbox("state, attempts", ("done", 2))

    def test_relay_lets_the_running_program_finish_after_sigint(self):
        self.start_waiting()
        self.running.process.send_signal(signal.SIGINT)
        self.write("go", "")
        self.assertEqual(self.running.process.wait(DEADLINE_S), OK)
        self.wait_for_inbox("state, attempts", ("done", 1))

    def test_sender_learns_that_an_interrupted_program_may_have_run(self):
        crashed = "had begun; the process ended while the handler ran"
        once = "reply_dead = 1\n" + section(
            "a", self.script("a", WAITS), "max_attempts = 1")
        self.start(once)
        self.send("a", "1")
        wait_for(lambda: self.read("pid"), "the program starts")
        for words in ("status",), ("inbox", "ls"):
            self.assertIn("still running, or was interrupted",
                          self.ok(*words, self.db))
        self.assertNotIn("process ended",
                         self.ok("inbox", "show", self.db, "1"))
        self.running.kill()
        self.relay(self.mosquitto.port, more=ENGINE + once)
        self.assertIn(crashed, self.wait_for_replies(1)[0].properties)

    def test_sender_learns_that_a_killed_program_may_have_run(self):
        self.start("reply_dead = 1\n", section(
            "a", "sleep 600", "max_attempts = 1\nexec_timeout_ms = 1s"),
            section("b", self.script("b", "kill -9 $$"), "max_attempts = 1"))
        self.send("a", "1")
        self.send("b", "2")
        for reply in self.wait_for_replies(2):
            self.assertIn("status:failed reason:its work had begun; the"
                          " program was killed while it ran", reply.properties)

    def test_program_does_not_outlive_a_killed_relay(self):
        pid = self.start_waiting()
        self.running.kill()
        wait_for(lambda: not is_running(pid), "the program ends")

    def test_placeholder_for_the_database_name_is_expanded_in_options(self):
        for name in ("x", "y 'z"):
            self.ok("init", self.path(f"app-{name}.db"))
        self.db = self.path("app-*.db")
        self.start("[consumer a]\nfilter = cmd/%n\nexec = printf [%s] %n\n",
                   client="gw-%n",
                   sessions=("gw-x-commands", "gw-y 'z-commands"))
        for count, name in enumerate(("x", "y 'z"), 1):
            self.send(name, "1")
            self.assertEqual(self.wait_for_replies(count)[-1].payload,
                             f"[{name}]".encode())

    def test_relay_receives_commands_under_its_inbound_client_id(self):
        self.start("[mqtt]\ninbound_client_id = in\n", section("a", "echo"),
                   sessions=("in",))
        self.send("a", "1")
        self.assertEqual(self.wait_for_replies(1)[0].payload, b"\n")

    def test_single_connection_needs_no_second_client_id(self):
        self.start("single_connection = 1\n", section("a", "echo"),
                   sessions=("gw",))
        self.send("a", "1")
        self.wait_for_replies(1)
        self.assertNotIn("gw-commands", self.mosquitto.err())


class Config(ConsumerCase):
    def test_configuration_mistakes_are_refused_with_their_line_number(self):
        good = section("a")
        for text, message in {
                "[consumer]\n": ":8: expected [consumer NAME]",
                f"[consumer {65 * 'n'}]\n": ":8: expected [consumer NAME]",
                "[consumer a]\n": ":8: filter is missing in [consumer a]",
                "[consumer a]\nfilter = a/#/b": ":9: filter must be one",
                "[consumer a]\nfiltre = a": ":9: there is no key \"filtre\""
                " in [consumer a]; did you mean filter?",
                "exec = a": "it belongs in [consumer NAME]",
                good + "window = 20": "it belongs in [postbag]",
                good + good: ":11: [consumer a] is given twice",
                good + "filter = b": ":11: filter is given twice",
                good + "exec = a 'b": ":11: exec has a quote that is not",
                good + "exec = a | b": ":11: exec is not run by a shell",
                good + "exec = a 2>b": ":11: exec is not run by a shell",
                good + "version_gap = no": ":8: [consumer a]: ",
                "inbound_client_id = gw\n" + good: "must differ",
                "".join(map(section, range(65))): "more than 64 sections",
        }.items():
            with self.subTest(text[:80]):
                self.refused(USAGE, message, "relay", "--check", "--config",
                             self.config(1, more=text))

    def test_consumer_needs_a_client_id(self):
        self.refused(USAGE, "a consumer needs client_id", "relay", "--config",
                     self.config(1, client="", more=section("a")))


if __name__ == "__main__":
    unittest.main()
