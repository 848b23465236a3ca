# SPDX-License-Identifier: MIT
# ctest: prove
"""Tests the fallback of either side to the last release, by the steps of
docs/upgrading.md, for a gateway that has sent bundles."""
import configparser
import json
import os
import subprocess

import faultproxy
import mqttwire
import pages
import release
import released
import rig
import test_receipts

TODAY = release.HERE.parents[1]
OLD_WINDOW = 500
SHORT_TIMES = {"batch_wait_ms": "100", "receipt_s": "1", "ack_delay_ms": "10",
               "start_jitter_ms": "1"}
PUT = """INSERT INTO outbox(topic, key, payload)
    WITH RECURSIVE n(i) AS (VALUES (?1) UNION ALL
                            SELECT i + 1 FROM n WHERE i + 1 < ?2)
    SELECT 'gw/a/data/' || (i % 5), iif(i % 3, 'k' || (i % 5), NULL),
           CAST(i AS BLOB) FROM n"""


def read_ini(path):
    config = configparser.ConfigParser(interpolation=None)
    config.read(path, "utf-8")
    return config


def without_bundles(config):
    """Changes the options as the table in the guide says."""
    for name, (_, value) in pages.bundle_options().items():
        if value is None:
            del config["postbag"][name]
        else:
            config["postbag"][name] = value
    return config


def acknowledge(link, number):
    link.down.put(mqttwire.packet(mqttwire.PUBACK, 0, number.to_bytes(2)))


class Link(faultproxy.Proxy):
    """Gives each bundle the current `fate`, and counts them by it. A bundle
    that is "lost" gets a PUBACK, and one that stays "in flight" gets none."""
    fate = "passed"

    def from_client(self, link, first, body):
        if first >> 4 == mqttwire.CONNECT:
            link.version = body[6]
        if first >> 4 != mqttwire.PUBLISH:
            return False
        topic, number, *_ = mqttwire.Reader(body).publish(first, link.version)
        if topic != "gw/a/bundle":
            return False
        fate = self.fate
        if fate == "lost":
            acknowledge(link, number)
        self.count[fate] += 1
        return fate != "passed"


class LosesAllOnceFast(Link):
    """Loses all bundles and questions, from the first question that is larger
    than the last release's receipt window."""

    def from_client(self, link, first, body):
        if first >> 4 == mqttwire.PUBLISH and b'"ask":[[' in body:
            _, number, _, text = mqttwire.Reader(body).publish(first)
            if self.fate == "lost" or OLD_WINDOW < sum(
                    last - low + 1 for low, last in json.loads(text)["ask"]):
                self.fate = "lost"
                acknowledge(link, number)
                return True
        return super().from_client(link, first, body)


class Case(released.Case):
    version = "5"
    link_class = Link

    def setUp(self):
        super().setUp()
        self.old = released.command()
        self.mosquitto = self.broker()
        self.link = self.link_class(self.mosquitto.port)
        self.addCleanup(self.link.close)
        self.backend = os.path.join(self.folder, "backend.db")
        self.puts = self.workers = 0

    def set_up(self, build, name, *flags):
        """Returns the file from `setup --metered`, and what setup printed."""
        path = os.path.join(self.folder, name)
        out = subprocess.check_output(
            [build, "setup", self.link.uri(), "--metered", "--name=a", "--db",
             self.db_path, "--config", path, f"--mqtt-version={self.version}",
             *flags], text=True, timeout=rig.WAIT_S)
        config = read_ini(path)
        config["postbag"].update(  # the limits depend on the free space
            SHORT_TIMES, run_dir=self.folder, max_bytes="10M",
            inbox_max_bytes="1M")
        return config, out

    def write(self, config):
        path = os.path.join(self.folder, "gw.ini")
        with open(path, "w", encoding="utf-8") as file:
            config.write(file)
        return path

    def start_relay(self, build, config):
        return self.start_program(build, "relay", "--config",
                                  self.write(config))

    def program(self, source):
        return ["env", f"PYTHONPATH={source / 'port/backend'}",
                test_receipts.PYTHON, "-B", "-m", "postbag_backend"]

    def start_worker(self, source):
        if not os.path.exists(self.backend):
            rig.init_backend(self.backend, test_receipts.PYTHON,
                             source / "port/backend")
        self.workers += 1
        worker = self.keep(rig.Process(self.folder, f"worker{self.workers}", [
            *self.program(source), "run", self.mosquitto.uri("mqtt"), "--db",
            self.backend]))
        worker.wait_err("subscribed")
        return worker

    def on_server(self, source, *words):
        return subprocess.check_output(
            [*self.program(source), *words, "--db", self.backend], text=True,
            timeout=rig.WAIT_S)

    def put(self, count):
        self.db.run(PUT, self.puts, self.puts + count)
        self.puts += count

    def stored(self):
        return [(topic, int(payload)) for topic, payload in release.query(
            self.backend, "SELECT topic, payload FROM postbag_message")]

    def dead_topics(self):
        return {topic for topic, in release.query(
            self.backend, "SELECT topic FROM postbag_dead")}

    def assert_each_is_stored_once(self):
        def left():
            status = self.status()
            return status["pending"] + status["unconfirmed"] + status["held"]

        rig.wait_long(lambda: not left(), "every message is confirmed", left,
                      interval=.2)
        self.assertEqual(self.status()["dead"], 0)
        self.assertEqual(
            sorted(self.stored(), key=lambda each: each[1]),
            [(f"gw/a/data/{i % 5}", i) for i in range(self.puts)])


class Files(Case):
    def test_last_release_needs_the_guides_changes_to_the_file(self):
        old, _ = self.set_up(self.old, "old.ini", "--offline", "--remote")
        new, _ = self.set_up(rig.COMMAND, "new.ini", "--offline", "--remote")
        done = subprocess.run(
            [self.old, "relay", "--config", self.write(new)], text=True,
            capture_output=True, timeout=rig.WAIT_S, check=False)
        self.assertEqual(done.returncode, 2)
        self.assertIn('no key "bundle_topic"', done.stderr)
        self.assertEqual(without_bundles(new), old)

    def test_setup_writes_no_bundles_for_the_last_releases_back_end(self):
        self.start_worker(released.source())
        old, _ = self.set_up(self.old, "old.ini")
        new, out = self.set_up(rig.COMMAND, "new.ini")
        self.assertEqual(new, old)
        self.assertIn("reads no bundles", out)


class Fallback(Case):
    def setUp(self):
        """Leaves a running relay, whose bundles are partly stored, lost by the
        broker, in the broker's queue and in flight. More messages wait."""
        super().setUp()
        worker = self.start_worker(TODAY)
        self.file, _ = self.set_up(rig.COMMAND, "new.ini")
        self.db = self.database()
        self.put(1500)
        self.new_relay = self.start_relay(rig.COMMAND, self.file)
        self.assert_each_is_stored_once()
        self.assertEqual(worker.end(), 0, worker.err())
        for fate in "passed", "lost", "passed", "in flight":
            self.db.wait_settled()
            self.link.fate, before = fate, self.link.count[fate]
            self.put(60)
            rig.wait_for(lambda f=fate, n=before: self.link.count[f] > n,
                         f"a bundle is {fate}")
        self.put(1000)

    def roll_back_gateway(self):
        self.new_relay.kill()
        self.link.fate = "passed"
        return self.start_relay(self.old, without_bundles(self.file))

    def test_gateway_falls_back(self):
        self.roll_back_gateway()
        self.start_worker(TODAY)
        self.assert_each_is_stored_once()
        self.assertEqual(self.dead_topics(), set())

    def test_back_end_falls_back_and_is_upgraded_again(self):
        worker = self.start_worker(released.source())
        self.link.fate = "passed"
        self.link.cut()
        self.assert_each_is_stored_once()
        self.assertEqual(self.dead_topics(), {"gw/a/bundle"})
        bundles = self.link.count["passed"]
        self.put(500)
        self.assert_each_is_stored_once()
        self.assertEqual(self.link.count["passed"], bundles)

        self.assertEqual(worker.end(), 0, worker.err())
        self.start_worker(TODAY)
        self.on_server(TODAY, "dead", "retry", "--all")
        rig.wait_for(lambda: not self.dead_topics(), "the retries")
        for _ in range(2):  # the first answer allows bundles again
            self.put(60)
            self.assert_each_is_stored_once()
        self.assertGreater(self.link.count["passed"], bundles)

    def test_both_sides_fall_back(self):
        self.roll_back_gateway()
        self.start_worker(released.source())
        self.assert_each_is_stored_once()
        self.assertEqual(self.dead_topics(), {"gw/a/bundle"})


class Fallback311(Fallback):
    version = "3.1.1"


class LargeWindow(Case):
    link_class = LosesAllOnceFast

    def test_gateway_falls_back_with_more_unconfirmed_than_its_window(self):
        self.start_worker(TODAY)
        config, _ = self.set_up(rig.COMMAND, "new.ini")
        self.db = self.database()
        self.put(8000)
        relay = self.start_relay(rig.COMMAND, config)
        rig.wait_for(lambda: self.link.count["lost"], "a lost bundle")
        relay.kill()
        self.assertGreater(self.status()["unconfirmed"], OLD_WINDOW)
        config["mqtt"]["uri"] = self.mosquitto.uri()
        self.start_relay(self.old, without_bundles(config))
        self.assert_each_is_stored_once()


if __name__ == "__main__":
    rig.need("mosquitto")
    test_receipts.PYTHON = test_receipts.python_with_paho()
    released.source()  # This skips all tests without the git history.
    rig.main()
