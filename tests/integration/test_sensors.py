# SPDX-License-Identifier: MIT
# ctest if: TARGET postbag_cli AND TARGET postbag_example_sensors
"""Runs the example sensors.c.  Each of its sensors counts up from 1, so a gap
in the values is a lost reading."""
import json
import subprocess
from pathlib import Path

import rig

SENSORS = Path(rig.COMMAND).with_name("postbag_example_sensors")


class Sensors(rig.Case):
    def setUp(self):
        super().setUp()
        broker = self.broker()
        self.server = self.subscriber(broker, topic="gw/gw1/data/readings")
        ini = Path(self.folder, "gateway.ini")
        subprocess.run(
            [rig.COMMAND, "setup", broker.uri("mqtt"), *rig.offline(),
             "--name", "gw1", "--db", self.db_path, "--config", ini],
            check=True,
            capture_output=True, timeout=rig.WAIT_S)
        ini.write_text(ini.read_text().replace(
            "start_jitter_ms = 5s", "start_jitter_ms = 1ms\nrun_dir = none"))
        self.example = self.keep(
            rig.Process(self.folder, "sensors", [SENSORS, ini]))
        rig.wait_for(lambda: len(self.batches()) >= 3, "messages arrive")
        self.db = self.database()

    def batches(self):
        return [json.loads(text) for text in self.server.payloads()]

    def values(self):
        found = {}
        for batch in self.batches():
            for sensor, _, value in batch["readings"]:
                found.setdefault(sensor, []).append(value)
        return found

    def fail_commits(self):
        self.db.run("CREATE TRIGGER jam BEFORE INSERT ON latest"
                    " BEGIN SELECT RAISE(ABORT, 'jammed'); END")
        self.example.wait_err("jammed")

    def stop(self, code):
        """Returns each sensor's values, which must end at the stored state."""
        self.assertEqual(self.example.end(), code, self.example.err())
        latest = dict(self.db.rows("SELECT sensor, value FROM latest"))
        self.assertEqual(len(latest), 4)
        rig.wait_for(lambda: latest == {
            sensor: values[-1] for sensor, values in self.values().items()},
            "the messages agree with the state")
        return self.values().values()

    def test_failed_commits_and_a_stop_lose_no_reading(self):
        self.fail_commits()
        self.db.run("DROP TRIGGER jam")
        for values in self.stop(0):
            self.assertEqual(values, list(range(1, len(values) + 1)))
        self.assertNotIn("lost", self.example.err())
        self.assertGreater(
            max(len(batch["readings"]) for batch in self.batches()), 50)

    def test_a_full_buffer_drops_new_readings_and_counts_them(self):
        self.fail_commits()
        self.example.wait_err("the buffer is full")
        self.db.run("DROP TRIGGER jam")
        rig.wait_for(lambda: sum(map(len, self.values().values())) > 9000
                     + self.count_before_drops(), "new readings arrive")
        gaps = sum(values[-1] - len(values) for values in self.stop(0))
        self.assertGreater(gaps, 0)
        self.assertEqual(sum(one["dropped"] for one in self.batches()), gaps)

    def count_before_drops(self):
        count = 0
        for batch in self.batches():
            if batch["dropped"]:
                break
            count += len(batch["readings"])
        return count

    def test_a_stop_reports_the_readings_that_it_cannot_store(self):
        self.fail_commits()
        self.stop(1)
        self.assertRegex(self.example.err(), r"[1-9]\d* readings are lost")


if __name__ == "__main__":
    rig.main()
