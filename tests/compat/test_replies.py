# SPDX-License-Identifier: MIT
# ctest: prove
"""Tests the gateway's replies together with the last release's programs."""
import os
import subprocess

import release
import released
import rig
import test_receipts
import two_brokers


class Silence(released.Case):
    options = {"client_id": "gw1", "health_topic": "gw/gw1/health",
               "sections": "[consumer a]\nfilter = gw/gw1/cmd/#"}

    def test_old_back_end_learns_how_silent_commands_have_ended(self):
        self.mosquitto = self.broker()
        self.backend = os.path.join(self.folder, "backend.db")
        program = [test_receipts.PYTHON, "-B", "-m", "postbag_backend"]
        env = {"PYTHONPATH": str(released.source() / "port/backend")}
        rig.init_backend(self.backend, test_receipts.PYTHON, env["PYTHONPATH"])
        self.keep(rig.Process(self.folder, "worker", [
            *program, "run", self.mosquitto.uri("mqtt"), "--db", self.backend],
            env))
        self.mosquitto.wait_err("Sending SUBACK to postbag-backend")
        self.ok("init")
        self.start(rig.COMMAND).wait_err("subscribed")
        db = self.database()
        for name, ending in (("a", "done {}"), ("b", "fail {} --reject"),
                             ("c", "discard --arrival {} --yes")):
            subprocess.run(
                [*program, "send", "gw1", name, "-m", "",
                 "--db", self.backend],
                env={**os.environ, **env}, check=True, capture_output=True)
            (arrival,), = rig.wait_for(lambda: db.rows(
                "SELECT arrival FROM inbox WHERE state = 'due'"), name)
            verb, *words = ending.format(arrival).split()
            self.ok(f"inbox {verb}", *words)

        def outcomes():
            return release.query(
                self.backend, "SELECT state, detail FROM postbag_command"
                " WHERE state <> 'waiting' ORDER BY name")
        rig.wait_for(lambda: len(outcomes()) == 3, "the outcomes")
        self.assertEqual(outcomes(), [
            ("answered", "the gateway reports: done"),
            ("unknown", "the gateway reports: failed: its work had begun"),
            ("rejected", "the gateway reports: failed")])


class Origins(two_brokers.Case):
    def test_old_python_client_replies_where_the_command_came_from(self):
        self.start()
        self.send("main", "m")
        self.send("customer", "c", "cmd/bad")
        self.run_python_client(released.source())
        self.assert_answered(main=["m"], customer=["c"])

    def test_fallback_and_second_upgrade_answer_every_command(self):
        old = released.command()
        self.start()
        for id_ in ("queued", "by-old", "later"):
            self.send("main", id_)
        self.stop()
        self.done("queued")
        self.start(build=old)
        self.done("by-old", old)
        self.send("customer", "from-old")
        self.assert_answered(main=["by-old", "queued"])
        self.ok("verify", build=old)
        self.start()
        self.done("later")
        self.done("from-old")
        self.assert_answered(main=["by-old", "later", "queued"],
                             customer=["from-old"])

    def test_origin_of_a_deleted_command_does_not_misdirect_a_reply(self):
        self.start()
        self.send("customer", "gone")
        self.db.run("DELETE FROM inbox")
        self.start(build=released.command())
        self.send("main", "m")
        self.assertEqual(self.arrival("m"), "1")
        self.start()
        self.done("m")
        self.assert_answered(main=["m"])


if __name__ == "__main__":
    rig.need("mosquitto", "mosquitto_pub")
    test_receipts.PYTHON = test_receipts.python_with_paho()
    released.source()  # This skips all tests without the git history.
    rig.main()
