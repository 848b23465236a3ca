# SPDX-License-Identifier: MIT
"""Runs the examples in boards/host/examples/clouds against mocks of the cloud
services. The tests change only the address and the credentials in the
examples' files."""
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import time
import unittest

from harness import NOT_FOUND, CliTest, Relay, wait_for
import mockclouds

ROOT = pathlib.Path(__file__).resolve().parents[3]
EXAMPLES = ROOT / "boards/host/examples/clouds"
OPEN, CLOSE = {"open": True}, {"open": False}
PULLED = "notify-next\nexec = ./valve.sh --quiet", "notify-next"
certificates = tempfile.TemporaryDirectory(prefix="postbag-clouds-")


def setUpModule():
    unittest.addModuleCleanup(certificates.cleanup)
    subprocess.run(["sh", ROOT / "tests/support/certificates.sh"], check=True,
                   cwd=certificates.name, capture_output=True)


class Case(CliTest):
    CREDENTIALS = {}

    def setUp(self):
        super().setUp()
        self.db = self.path("gateway.db")
        self.cloud = self.MOCK(certificates.name)
        self.addCleanup(self.cloud.close)
        shutil.copytree(EXAMPLES, self.folder, dirs_exist_ok=True)
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(self.folder)
        self.init()

    def start(self, *changes):
        config = (EXAMPLES / self.CONFIG).read_text()
        for old, new in changes:
            self.assertIn(old, config)
            config = config.replace(old, new)
        address = (f"ssl://127.0.0.1:{self.cloud.port}\n"
                   f"ca_file = {certificates.name}/ca.pem")
        for key, value in {"uri": address, **self.CREDENTIALS}.items():
            config, count = re.subn(f"(?m)^{key} = .*", f"{key} = {value}",
                                    config)
            self.assertEqual(count, 1)
        self.relay = Relay(self.write(self.CONFIG, config, 0o600),
                           self.path("relay.log"))
        self.addCleanup(self.relay.close)
        self.wait(lambda: all(map(self.cloud.has, self.FILTERS)), "SUBSCRIBE")

    def tearDown(self):
        self.assertEqual(self.cloud.violations, [])

    def wait(self, condition, what):
        try:
            wait_for(condition, what)
        except AssertionError as error:
            self.fail(f"{error}\n{self.cloud.violations} {self.cloud.replies}"
                      f"\n{self.inbox()}\n{self.relay.log_text()}")

    def inbox(self):
        return self.sql("SELECT state, seen FROM inbox ORDER BY arrival")

    def wait_inbox(self, *rows):
        self.wait(lambda: self.inbox() == list(rows), f"inbox {rows}")

    def wait_replies(self, *replies):
        self.wait(lambda: len(self.cloud.replies) >= len(replies), "replies")
        self.assertEqual(self.cloud.replies, list(replies))

    def wait_command(self, condition, what):
        """Waits for a `condition` that runs the postbag command. It polls only
        every 0.3 s. Faster polling would gain little, because the command
        reads the relay's state file, which changes only once a second."""
        self.wait(lambda: time.sleep(0.3) or condition(), what)

    def wait_drained(self):
        """Waits until no message is pending. After that, the test can close
        the connection without making the relay send a reply twice."""
        self.wait_command(lambda: self.status()["pending"] == 0, "PUBACKs")

    def telemetry(self, topic, body):
        self.put(topic, json.dumps(body), "--content-type", "application/json")
        self.wait(lambda: self.cloud.telemetry, "telemetry")
        return self.cloud.telemetry.pop()

    def assert_valve(self, *states):
        self.assertEqual(pathlib.Path("valve.log").read_text().split(),
                         [f"open={state}" for state in states])

    def assert_no_warning(self):
        self.wait_command(lambda: self.run_cli(
            "check", self.db, "--run-dir", self.run_dir).returncode == 0,
            "check is OK")
        self.assertNotRegex(self.relay.log_text(), "(?i)warning|error")


class IotHub(Case):
    MOCK, CONFIG = mockclouds.IotHub, "iothub.ini"
    FILTERS = MOCK.MESSAGES, MOCK.METHODS
    EVENTS = "devices/gw1/messages/events/$.ct=application%2Fjson&$.ce=utf-8"

    def setUp(self):
        super().setUp()
        self.write_token(2000)

    def write_token(self, expiry):
        os.rename(self.write("new", self.MOCK.token(expiry) + "\n", 0o600),
                  "sas-token")

    def test_telemetry_arrives_and_a_repeated_cloud_message_runs_once(self):
        self.start()
        properties, payload = self.telemetry(self.EVENTS, {"celsius": 21.5})
        event = json.loads(payload)
        self.assertEqual(event["data"], {"celsius": 21.5})
        self.assertEqual(properties, {"$.ct": "application/json",
                                      "$.ce": "utf-8", "$.mid": event["id"]})
        self.assert_no_warning()
        self.cloud.loses_pubacks = True
        self.cloud.send_message("a/b&c=ü", {**OPEN, "id": 7}, note="$.mid=x")
        self.wait(lambda: self.cloud.pubacks, "PUBACK")
        self.cloud.hang_up()
        self.wait_inbox(("done", 2))
        # The back end repeats the message with other properties. The repeat
        # must not run the command again. Then the back end sends a new
        # message.
        self.cloud.send_message("a/b&c=ü", {**OPEN, "id": 7}, attempt="2")
        self.cloud.send_message("next", {**CLOSE, "id": 7})
        self.wait_inbox(("done", 3), ("done", 1))
        self.assertEqual(self.sql("SELECT id FROM inbox ORDER BY arrival"),
                         [("a/b&c=ü",), ("next",)])
        self.assert_valve("true", "false")
        self.assertEqual(self.cloud.replies, [])

    def test_expired_cloud_message_becomes_dead_and_does_not_run(self):
        self.start()
        past, future = "2020-07-25T14:14:25.1720000Z", "3237-07-19T23:06:40Z"
        event = {**CLOSE, "specversion": "1.0"}
        cases = ((past, CLOSE, "dead"), (future, OPEN, "done"),
                 ("0", OPEN, "done"), ("0001-01-01T00:00:00Z", OPEN, "done"),
                 ("2020-07-25T14:14:25+02:00", CLOSE, "dead"),
                 (past, {**event, "expirytime": future}, "dead"),
                 (future, {**event, "expirytime": past}, "dead"),
                 ("soon", OPEN, "done"))
        for number, (expiry, body, _) in enumerate(cases):
            self.cloud.send_message(str(number), body, **{"$.exp": expiry})
        self.wait_inbox(*((state, 1) for _, _, state in cases))
        self.assert_valve(*["true"] * 4)
        self.assertEqual(
            re.findall('"(.*)" is ignored', self.relay.log_text()), ["soon"])

    def test_direct_method_runs_once_and_its_caller_gets_the_status(self):
        self.start()
        # No consumer handles the method "other".
        self.cloud.invoke("other", OPEN)
        replies = []
        for body, status, answer in (
                ({**OPEN, "id": "m1"}, 200, OPEN),
                ({**OPEN, "id": "m1"}, 200, OPEN),  # the caller tries again
                # Without an id, two equal calls both run.
                (CLOSE, 200, CLOSE), (CLOSE, 200, CLOSE),
                ({"open": "half"}, 400, None)):
            replies.append((self.cloud.invoke("valve", body), status, answer))
            self.wait_replies(*replies)
        self.assert_valve("true", "false", "false")
        self.assertRegex(self.relay.log_text(), "other.*no consumer wants\n")

    def test_a_request_cannot_redirect_its_reply(self):
        self.start()
        rids = "1%2F2", "%23", "%2B", "1%26x%3D2", "%00", "%FF", "9" * 300
        for rid in rids:
            self.cloud.invoke("valve", OPEN, rid)
        self.cloud.invoke("valve/?$rid=666", {
            **CLOSE, "specversion": "1.0",
            "responsetopic": "$iothub/methods/res/200/?$rid=667"}, "5")
        self.wait_replies(("5", 200, CLOSE))
        self.assertEqual(self.relay.log_text().count("gets no reply"),
                         len(rids))

    def test_reply_overtakes_a_backlog(self):
        self.sql("INSERT INTO outbox(topic, payload) WITH RECURSIVE n(i) AS"
                 " (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000)"
                 f" SELECT '{self.EVENTS}', '1' FROM n")
        self.start()
        rid = self.cloud.invoke("valve", OPEN)
        self.wait(lambda: self.cloud.replies, "the reply")
        self.assertEqual(self.cloud.replies, [(rid, 200, OPEN)])
        self.assertLess(len(self.cloud.telemetry), 1000)

    def test_relay_reconnects_with_a_renewed_token_and_never_logs_it(self):
        self.start()
        self.write_token(3000)
        self.cloud.set_clock(2000)
        self.telemetry(self.EVENTS, 1)
        self.assertEqual(self.cloud.refusals, 0)
        # This time the token expires before it is renewed. The hub then
        # refuses the relay, until the test writes a new token and sends SIGHUP
        # to make the relay read it.
        self.cloud.set_clock(3000)
        self.cloud.send_message("waits", OPEN)
        self.wait(lambda: self.cloud.refusals, "a refusal")
        self.write_token(4000)
        self.relay.process.send_signal(signal.SIGHUP)
        self.wait_inbox(("done", 1))
        self.assertEqual(sorted({c.expiry for c in self.cloud.connections}),
                         [2000, 3000, 4000])
        self.assertNotIn("sig=", self.relay.log_text())


class ThingsBoard(Case):
    MOCK, CONFIG = mockclouds.ThingsBoard, "thingsboard.ini"
    FILTERS = MOCK.RPC,
    CREDENTIALS = {"username": MOCK.TOKEN}

    def test_rpc_call_runs_once_if_repeated_with_a_new_request_number(self):
        self.start()
        reading = {"ts": 1796083200000, "values": {"celsius": 21.5}}
        self.assertEqual(self.telemetry("v1/devices/me/telemetry", reading),
                         reading)
        self.cloud.call("valve", CLOSE)
        self.wait_replies((0, CLOSE))
        self.assert_no_warning()
        self.cloud.loses_pubacks = True
        self.cloud.call("valve", {**OPEN, "id": "r1"})
        self.wait_replies((0, CLOSE), (1, OPEN))
        self.wait_drained()
        self.cloud.restart()
        self.wait_replies((0, CLOSE), (1, OPEN), (0, OPEN))
        # The restarted mock numbers its calls from 0 again. So this call gets
        # number 1, as the call "r1" did. The relay must still treat it as a
        # new call.
        self.cloud.call("valve", {"id": "r2"})
        self.wait_replies((0, CLOSE), (1, OPEN), (0, OPEN),
                          (1, {"error": "rejected"}))
        self.assert_valve("false", "true")


class Aws(Case):
    MOCK, CONFIG = mockclouds.Aws, "aws.ini"
    FILTERS = MOCK.COMMANDS, MOCK.NEXT
    CREDENTIALS = {"cert_file": f"{certificates.name}/client.pem",
                   "key_file": f"{certificates.name}/client.key"}

    def test_telemetry_arrives_and_a_redelivered_command_runs_once(self):
        self.start()
        topic = "$aws/rules/store/gw/gw1/door"
        got, properties, payload = self.telemetry(topic, OPEN)
        self.assertEqual((got, json.loads(payload)), (topic, OPEN))
        self.assertRegex(properties["id"], "^[0-9a-f-]{36}$")
        # Two executions of one AWS command have the same payload, and both
        # must run.
        replies = [("e1", "SUCCEEDED"), ("e2", "SUCCEEDED")]
        self.cloud.execute("e1", {**OPEN, "id": 7})
        self.wait_replies(replies[0])
        self.assert_no_warning()
        self.cloud.loses_pubacks = True
        self.cloud.execute("e2", {**OPEN, "id": 7})
        self.wait_replies(*replies)
        self.wait_drained()
        self.cloud.hang_up()
        self.wait_replies(*replies, replies[1])
        self.wait(lambda: "TerminalStateReached" in self.relay.log_text(),
                  "the rejection in the log")
        self.cloud.execute("e3", {})
        self.wait_replies(*replies, replies[1], ("e3", "REJECTED"))
        self.assert_valve("true", "true")

    def test_each_job_execution_runs_once_and_is_reported(self):
        # The relay is not connected yet, so it gets no notification of this
        # job.
        self.cloud.add_job("early", OPEN)
        self.cloud.add_job("bad", {})
        self.start()
        replies = [("early", "SUCCEEDED"), ("bad", "REJECTED")]
        self.wait_replies(*replies)
        # Two more jobs named "early" must run. The first is execution 2 of the
        # same job. The second is a new job that reuses the name, so its
        # execution number is 1 again.
        for polls, execution in (3, 2), (5, 1):
            self.wait(lambda: self.cloud.polls == polls, "start-next")
            self.cloud.add_job("early", CLOSE, execution)
            replies.append(("early", "SUCCEEDED"))
            self.wait_replies(*replies)
        self.wait_inbox(("done", 1), ("dead", 1), ("done", 1), ("done", 1))
        self.assert_valve("true", "false", "false")
        self.assertEqual([u["executionNumber"] for u in self.cloud.updates],
                         [1, 1, 2, 1])

    def test_job_that_is_delivered_again_runs_once(self):
        self.start(PULLED)
        self.wait(lambda: self.cloud.polls, "start-next")
        self.cloud.add_job("j", OPEN)
        self.wait_inbox(("due", 1))
        self.cloud.notify()
        self.wait_inbox(("due", 2))
        # Pause the relay so that it cannot send the job's result. The job then
        # stays open in the cloud, which delivers it again.
        self.ok("pause", self.db)
        self.finish()
        self.cloud.hang_up()
        self.ok("resume", self.db)
        self.wait(lambda: self.cloud.polls > 3 and not self.cloud.jobs,
                  "the end of the job")
        self.assertEqual(set(self.cloud.replies), {("j", "SUCCEEDED")})
        self.assertEqual([state for state, _ in self.inbox()], ["done"])

    def test_job_that_is_cancelled_while_queued_never_runs(self):
        self.start()
        self.wait(lambda: self.cloud.polls, "start-next")
        self.ok("pause", self.db)
        self.cloud.add_job("cancelled", CLOSE)
        self.assertTrue(self.cloud.cancel())
        self.wait(lambda: self.cloud.pubacks == 2, "PUBACKs")
        self.ok("resume", self.db)
        # Wait until the relay has sent its start-next request, which asks AWS
        # for the next job. If job j existed by then, the relay would get j
        # twice: by notification and in answer to that request.
        self.wait_drained()
        self.cloud.add_job("j", OPEN)
        self.wait_replies(("j", "SUCCEEDED"))
        self.assert_valve("true")

    def test_received_job_can_be_cancelled_in_the_cloud_only_by_force(self):
        self.start(PULLED)
        self.wait(lambda: self.cloud.polls, "start-next")
        self.cloud.add_job("first", OPEN)
        self.cloud.add_job("second", OPEN)
        self.wait_inbox(("due", 1))
        self.assertFalse(self.cloud.cancel())
        self.cancel_both(force=True)

    def cancel_both(self, force):
        self.assertTrue(self.cloud.cancel(force))
        self.wait_inbox(("due", 1), ("due", 1))
        self.assertEqual(self.ok("inbox", "next", self.db, "jobs"), "2\n")
        self.assertTrue(self.cloud.cancel(force))
        self.wait(lambda: self.relay.log_text().count("no longer lists") == 2,
                  "the log reports both cancelled jobs")
        self.refused(NOT_FOUND, "no command", "inbox", "next", self.db, "jobs")
        self.wait_inbox(("dead", 1), ("dead", 1))

    def test_job_arrives_even_if_the_relay_never_asks_for_the_next_job(self):
        self.start(PULLED, (", $aws/things/gw1/jobs/start-next", ""))
        self.cloud.add_job("first", OPEN)
        self.cloud.add_job("second", OPEN)
        self.wait_inbox(("due", 1))
        self.cancel_both(force=False)
        self.assertEqual(self.cloud.polls, 0)
        self.assertEqual(self.relay.log_text().count("can be cancelled"), 1)

    def test_late_job_result_does_not_finish_a_newer_run_of_the_job(self):
        self.start(PULLED)
        self.wait(lambda: self.cloud.polls, "start-next")
        self.cloud.add_job("j", OPEN, 1)
        self.wait_inbox(("due", 1))
        self.ok("pause", self.db)
        self.finish('{"status":"FAILED","statusDetails":{"a":"b"}}')
        self.cloud.cancel(force=True)
        self.cloud.add_job("j", OPEN, 2)
        self.ok("resume", self.db)
        self.wait_replies(("j", "FAILED"))
        self.assertEqual(self.cloud.updates, [
            {"status": "FAILED", "statusDetails": {"a": "b"},
             "executionNumber": 1}])
        self.wait(lambda: len(self.inbox()) == 2, "the second execution")
        self.ok("pause", self.db)
        self.finish()
        self.ok("resume", self.db)
        self.wait(lambda: not self.cloud.jobs, "the second execution ends")
        self.assertEqual(self.cloud.updates[1],
                         {"status": "SUCCEEDED", "executionNumber": 2})

    def test_relay_logs_that_the_reply_topics_option_forbids_a_reply(self):
        self.start((", $aws/things/gw1/jobs/+/update", ""))
        self.cloud.add_job("j", OPEN)
        self.wait(lambda: f"reply_topics does not allow {self.cloud.JOBS}j/"
                  in self.relay.log_text(), "the log names reply_topics")

    def finish(self, reply=""):
        arrival = self.ok("inbox", "next", self.db, "jobs").strip()
        self.ok("inbox", "done", self.db, arrival, "-m", reply,
                "--reply-topics", "$aws/#")


if __name__ == "__main__":
    unittest.main()
