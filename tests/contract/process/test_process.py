# SPDX-License-Identifier: MIT
# ctest: Threads NAME=process_threads
# ctest: Exit NAME=process_exit
# ctest: Libraries NAME=process_libraries
"""Tests how Postbag behaves inside an application's process: signals, threads,
fork and exit.  The application is firmware.c, with the real Paho and
mosquitto."""
import itertools
import os
import re
import signal
import socket
import subprocess
from pathlib import Path

import rig

FIRMWARE = os.environ["POSTBAG_FIRMWARE"]
MOCK_PAHO = os.environ["POSTBAG_MOCK_PAHO"]
FAULTS = {signal.SIGSEGV, signal.SIGBUS, signal.SIGFPE, signal.SIGILL,
          signal.SIGTRAP, signal.SIGSYS, signal.SIGABRT}
PLUGIN_HOST = os.environ["POSTBAG_PLUGIN_HOST"], os.environ["POSTBAG_PLUGIN"]


def masks(text):
    return [{n for n in range(1, 32) if int(bits, 16) >> n - 1 & 1}
            for bits in re.findall(r"SigBlk:\s(\w+)", text)]


def threads(app):
    return [(int(task.name), (task / "comm").read_text().strip())
            for task in Path(f"/proc/{app.pid}/task").iterdir()
            if int(task.name) != app.pid]


class Case(rig.Case):
    def setUp(self):
        super().setUp()
        self.numbers = itertools.count()
        self.ca = f"{self.folder}/tls.pem"
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
             "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=broker",
             "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", "tls.key",
             "-out", self.ca],
            cwd=self.folder, check=True, capture_output=True)
        port = rig.free_port()
        self.tls = f"ssl://127.0.0.1:{port}"
        self.mosquitto = self.broker(lines=(
            f"listener {port} 127.0.0.1", f"certfile {self.ca}",
            f"keyfile {self.folder}/tls.key"))

    def start(self, habits, uri=None, command=(FIRMWARE,), **env):
        """Starts the test firmware.  `habits` has words that select its
        behaviour.  Each run gets a new database, unless `env` has DB."""
        name = f"firmware{next(self.numbers)}"
        self.db_path = env.setdefault("DB", f"{self.folder}/{name}.db")
        if uri and uri.startswith(("ssl", "wss")):
            env["CA"] = self.ca
        env.update(HABITS=habits, URI=uri or self.mosquitto.uri())
        app = self.keep(rig.Process(self.folder, name, command, env,
                                    stdin=subprocess.PIPE, bufsize=0))
        self.addCleanup(app.popen.stdin.close)
        return app

    def subscribed(self, habits="", uri=None):
        before = self.mosquitto.err().count("Sending SUBACK")
        app = self.start("commands " + habits, uri)
        self.mosquitto.wait_err("Sending SUBACK", before + 2)
        return app

    def command(self, topic, word):
        self.publish(self.mosquitto, topic, word, "-D", "publish",
                     "user-property", "id", str(next(self.numbers)))

    def assert_delivers(self):
        database = self.database()
        database.put("x")
        database.wait_drained()

    def assert_ends(self, app, code=0):
        self.assertEqual(app.popen.wait(rig.WAIT_S), code, app.name)


class Threads(Case):
    def test_child_processes_have_no_signal_blocked(self):
        app = self.subscribed()
        self.command("slow", "children")
        app.wait_out("acted", 2)
        self.assertEqual(masks(app.out()), [set()] * 8)

    def test_child_processes_block_only_signals_that_the_app_blocks(self):
        app = self.subscribed("block_after")
        self.command("quick", "children")
        app.wait_out("acted")
        self.assertEqual(set().union(*masks(app.out())), {signal.SIGTERM})

    def test_command_handlers_get_the_default_stack_size(self):
        app = self.subscribed()
        self.command("slow", "stack")
        app.wait_out("acted", 2)

    def test_mlockall_does_not_pin_the_unused_part_of_a_handler_stack(self):
        app = self.start("commands mlockall", rig.nowhere(), (
            "sh", "-c", 'ulimit -s 1024; exec "$0"', FIRMWARE))
        app.wait_out("started")
        stacks = re.findall(
            r" rw-p .*\nSize: +768 kB\n(?:.*\n){2}Rss: +(\d+)",
            Path(f"/proc/{app.pid}/smaps").read_text())
        self.assertEqual(stacks, ["0", "0"])

    def test_application_can_catch_the_crash_of_a_command_handler(self):
        app = self.subscribed()
        self.command("quick", "crash")
        self.assert_ends(app, 42)

    def test_idle_threads_block_all_signals_except_crash_signals(self):
        others = set(range(1, 32)) - FAULTS - {signal.SIGKILL, signal.SIGSTOP}
        for habits in ("", "mainloop"):
            app = self.subscribed(habits)
            for thread, name in threads(app):
                status = Path(f"/proc/{thread}/status").read_text()
                self.assertEqual(masks(status), [others], name)
            app.kill()

    def test_worker_and_paho_threads_have_ordinary_priority(self):
        ordinary = os.SCHED_OTHER, os.nice(0)
        for habits, count in (("", 5), ("realtime", 5),
                              ("realtime mainloop", 2)):
            app = self.subscribed(habits)
            self.assertEqual(
                [(os.sched_getscheduler(thread),
                  os.getpriority(os.PRIO_PROCESS, thread))
                 for thread, name in threads(app) if name != "postbag-relay"],
                [ordinary] * count, habits)
            app.kill()

    def assert_sigterm_waits(self, app):
        steps = app.out().count("stepped")
        app.signal(signal.SIGTERM)
        app.popen.stdin.write(b"w")
        app.wait_out("stepped", steps + 1)
        app.kill()

    def test_sigterm_blocked_before_a_command_handler_runs_stays_pending(self):
        for habits, step in (("block_before", b"."), ("", b"b")):
            app = self.subscribed(habits)
            app.popen.stdin.write(step)
            app.wait_out("stepped")
            self.command("slow", "stay")
            app.wait_out("acted")
            self.assert_sigterm_waits(app)

    def test_sigterm_blocked_while_a_command_handler_runs_stays_pending(self):
        app = self.subscribed()
        self.command("slow", "stay")
        app.wait_out("acted")
        app.kill()
        app = self.start("commands block_after", DB=self.db_path)
        app.wait_out("acted")
        self.assert_sigterm_waits(app)

    def test_command_handler_does_not_take_a_signal_away_from_sigwait(self):
        app = self.subscribed()
        app.popen.stdin.write(b"bw")
        app.wait_out("stepped")
        status = Path(f"/proc/{app.pid}/status")
        rig.wait_for(lambda: masks(status.read_text()) == [set()], "sigwait")
        self.command("slow", "stay")
        app.wait_out("acted")
        app.signal(signal.SIGTERM)
        app.wait_out("stepped", 2)
        self.assert_sigterm_waits(app)

    def test_signal_wakes_the_main_thread_while_a_command_handler_runs(self):
        app = self.subscribed()
        self.command("slow", "stay")
        app.wait_out("acted")
        app.popen.stdin.write(b"." + b"p" * 10)
        status = Path(f"/proc/{app.pid}/status")
        for steps in range(1, 11):
            app.wait_out("stepped", steps)
            rig.wait_for(lambda: "State:\tS" in status.read_text(), "pause")
            app.signal(signal.SIGUSR1)
        app.wait_out("stepped", 11)


class Exit(Case):
    WAYS = ("", "stop", "openssl", "openssl stop")

    def test_process_exits_cleanly_while_connecting(self):
        for habits, base in itertools.product(self.WAYS, (
                "ssl://127.0.0.1", "ssl://127.0.0.1", "ssl://localhost",
                "wss://127.0.0.1", "tcp://127.0.0.1")):
            with socket.create_server(("127.0.0.1", 0)) as server:
                server.settimeout(rig.WAIT_S)
                app = self.start(habits, f"{base}:{server.getsockname()[1]}")
                with server.accept()[0]:
                    app.popen.stdin.write(b"q")
                    self.assert_ends(app)

    def test_process_exits_cleanly_while_sending(self):
        for habits in self.WAYS:
            app = self.subscribed(habits + " linger", self.tls)
            self.database().put_many(0, 500)
            app.popen.stdin.write(b"q")
            app.wait_out("exiting")
            app.popen.stdin.close()
            self.assert_ends(app)

    def test_process_exits_cleanly_from_a_command_handler(self):
        for habits, topic in itertools.product(self.WAYS, ("quick", "slow")):
            self.mosquitto.end()
            # The previous iteration may have left its command unacknowledged.
            # Restart the broker, so that it does not redeliver that command.
            self.mosquitto.restart()
            app = self.subscribed(habits, self.tls)
            self.command(topic, "exit")
            self.assert_ends(app)
            self.assertEqual(self.attempts(), [1], (habits, topic))

    def attempts(self):
        rows = self.database().rows(
            "SELECT attempts FROM inbox WHERE state = 'due'")
        return [attempts for attempts, in rows]

    def subscribed_afresh(self, habits):
        """The broker forgets the commands of earlier runs."""
        self.mosquitto.end()
        self.mosquitto.restart()
        return self.subscribed(habits)

    def test_attempt_counts_if_a_slow_part_exits_and_closes(self):
        for habits in ("mainloop", "consumer_once", "outside_effect",
                       "outside_effect consumer_once mainloop"):
            with self.subTest(habits):
                app = self.subscribed_afresh("stop " + habits)
                self.command("slow", "exit")
                self.assert_ends(app)
                self.assertEqual(self.attempts(), [1])

    def test_only_attempt_of_a_slow_part_counts_after_other_commands(self):
        for habits in "engine_once", "consumer_once":
            with self.subTest(habits):
                app = self.subscribed_afresh("stop " + habits)
                self.command("slow", "return")
                self.command("slow", "exit")
                self.assert_ends(app)
                self.assertEqual(self.attempts(), [1])

    def test_attempt_counts_if_another_thread_exits_during_the_slow_part(self):
        for habits in "", "stop", "stop outside_effect consumer_once":
            with self.subTest(habits):
                app = self.subscribed_afresh(habits)
                self.command("slow", "stay")
                app.wait_out("acted")
                app.popen.stdin.write(b"q")
                app.wait_out("exiting")
                if habits:  # postbag_stop waits for the slow part
                    app.signal(signal.SIGKILL)
                self.assert_ends(app, -signal.SIGKILL if habits else 0)
                self.assertEqual(self.attempts(), [1])

    def test_process_exits_cleanly_from_the_log_callback(self):
        for habits in self.WAYS:
            self.assert_ends(self.start(habits + " log_exits", self.tls))

    def test_engine_connects_and_delivers_while_an_exit_handler_runs(self):
        for habits, uri in (("", self.tls), ("openssl", None)):
            self.mosquitto.end()
            app = self.start(habits + " linger stop", uri)
            app.popen.stdin.write(b"q")
            app.wait_out("exiting")
            self.mosquitto.restart()
            self.assert_delivers()
            app.popen.stdin.close()
            self.assert_ends(app)

    def test_exit_of_a_forked_child_keeps_the_connection_open(self):
        app = self.subscribed("openssl", self.tls)
        app.popen.stdin.write(b"f")
        app.wait_out("stepped")
        self.assert_delivers()
        self.assertEqual(self.mosquitto.err().count("Sending CONNACK"), 1)

    def test_plugin_that_uses_postbag_can_be_unloaded_and_loaded_again(self):
        app = self.start("", self.tls, PLUGIN_HOST)
        for count in (1, 2):
            self.mosquitto.wait_err("Sending CONNACK", count)
            app.popen.stdin.write(b".")
            app.wait_out("unloaded", count)
        self.assert_ends(app)


class Libraries(Case):
    def test_two_loaded_paho_libraries_either_work_or_give_a_clear_error(self):
        for order in itertools.permutations(("a", "as", "c", "cs"), 2):
            names = [f"libpaho-mqtt3{kind}.so.1" for kind in order]
            preload = " ".join(names)
            app = self.start("", self.tls, LD_PRELOAD=preload)
            if "a" in order and order[0] != "as":
                self.assert_ends(app, 1)
                self.assertRegex(app.err(), "3a.so.*link libpaho-mqtt3as")
                app = self.start("", LD_PRELOAD=preload)
            app.wait_out("started")
            self.assert_delivers()
            self.assertEqual(re.findall(r"(\S+) replaces .* first", app.err()),
                             names[:1] if "c" in order[0] else [])
            self.assertEqual("--no-as-needed" in app.err(), "c" in order[0])
            app.kill()

    def test_firmware_with_an_old_paho_can_send_but_cannot_take_commands(self):
        app = self.start("commands", LD_PRELOAD=MOCK_PAHO)
        self.assert_ends(app, 1)
        self.assertRegex(app.err(), "Paho 1.3.9 .* install Paho 1.3.12")
        self.start("", LD_PRELOAD=MOCK_PAHO).wait_out("started")
        self.assert_delivers()

    def test_relay_refuses_to_subscribe_with_old_paho(self):
        ini, uri = Path(self.folder, "relay.ini"), self.mosquitto.uri()
        for section in ("[consumer c]\nfilter = c",
                        f"[forward f]\nuri = {rig.nowhere()}\ntopic = f out"):
            ini.write_text(f"[postbag]\ndb = {self.db_path}\n[mqtt]\n"
                           f"uri = {uri}\nclient_id = gw\n{section}\n")
            done = subprocess.run(
                [rig.COMMAND, "relay", "--check", "--config", ini], text=True,
                env={**os.environ, "LD_PRELOAD": MOCK_PAHO}, check=False,
                capture_output=True)
            self.assertNotEqual(done.returncode, 0)
            self.assertIn("install Paho 1.3.12", done.stderr)

    def test_unusual_paho_errors_are_reported_and_lose_no_message(self):
        for call in ("connect", "subscribe", "send"):
            app = self.start("commands", LD_PRELOAD=MOCK_PAHO,
                             MOCK_FAILS=f"MQTTAsync_{call}")
            app.wait_out("started")
            database = self.database()
            database.put("x")
            app.wait_err("error -8 (Bad structure)")
            self.assertEqual(database.counts()["settled"], 0)
            app.kill()


if __name__ == "__main__":
    rig.main()
