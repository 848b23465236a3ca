# SPDX-License-Identifier: MIT
"""One sync stalls for 3 s.  Whenever that happens, it costs only time."""
import signal
import time

import rig
from fixture import CardCase, Fed

STALL_S = 3
# The longest time from a stall's end until waiting work is through.
RESUME_S = 1.5
SAFE_KEEP_ALIVE_S = 15  # as docs/connection.md states
FORWARD = """
[forward local]
uri = {}
client_id = forwarder
topic = local/# out {} "" gw/gw1/
"""


class Stalls(CardCase):
    def stall(self, cause=lambda: None, seconds=STALL_S):
        """Stalls the next sync, calls `cause`, and waits until the stall has
        begun.  Returns the result of `cause`."""
        before = self.card.state.stalls
        self.card.stall(seconds)
        result = cause()
        rig.wait_for(lambda: self.card.state.stalls > before, "the stall")
        self.stall_ends = time.time() + seconds
        return result

    def assert_resumes(self, *payloads):
        for payload in payloads:
            self.assertLess(self.arrival(payload) - self.stall_ends, RESUME_S,
                            payload)

    def assert_traffic_survives(self):
        """Sends a command and an alarm into the running stall."""
        self.assert_resumes(self.command(), self.alarm())
        self.assert_no_harm()

    def stall_another_process(self, seconds=STALL_S):
        put = self.stall(lambda: self.put("stalled"), seconds)
        self.assertTrue(put.is_running())
        return put

    def stall_a_checkpoint(self):
        """The test's connection is not on the card, so only the checkpoint of
        its large commit has something to sync."""
        self.db.run("PRAGMA wal_autocheckpoint = 0")
        with self.db.connection:
            self.db.run("BEGIN IMMEDIATE")
            self.db.run("CREATE TABLE large AS SELECT zeroblob(1500000)")
            self.db.put("large", "gw/gw1/data")
            self.stall(self.db.connection.commit)

    def in_the_applications_commit(self, **options):
        self.start_firmware(**options)
        alarm = self.stall(self.alarm)
        self.assertNotIn(alarm, self.firmware.out())
        self.assert_traffic_survives()

    def in_the_receivers_commit(self, **options):
        self.start_firmware(**options)
        id_ = self.stall(self.command)
        self.assertEqual(
            self.db.rows("SELECT 1 FROM inbox WHERE id = ?", id_), [])
        self.assert_traffic_survives()

    def beside_forwarding(self, qos, is_own_commit=False):
        local = self.broker(name="local")
        self.start_relay(FORWARD.format(local.uri(), qos))
        local.wait_err("Sending SUBACK to forwarder")
        sensor = self.keep(Fed(self.folder, "sensor", local.client(
            "mosquitto_pub", "-t", "local/data", "-l", "-q", str(qos))))
        sensor.tell("first")
        self.arrival("first")
        self.wait_idle()
        if is_own_commit:
            self.stall(lambda: sensor.tell("stalled"))
        else:
            self.stall_another_process()
        readings = [f"reading {number}" for number in range(70)]
        for reading in readings:
            sensor.tell(reading)
            time.sleep(STALL_S / len(readings))
        self.assert_resumes("stalled", readings[0])
        for reading in readings:
            self.arrival(reading)
        self.assertEqual(local.err().count(" as forwarder ("), 1,
                         "the relay has reconnected to the local broker")
        self.assert_no_harm()

    def stall_before_a_stop(self):
        """A stop waits longer if it has a cursor to save, so it has none.
        The stall is longer, since a busy machine stretches a counted wait."""
        self.db.wait_settled()
        self.stall_another_process(STALL_S + 1)

    def assert_stop_was_clean(self, process):
        """The stop has released the lease and saved the cursor, so the next
        relay repeats nothing."""
        self.assertNotIn("crash", process.err())
        self.assertEqual(self.db.rows("SELECT owner FROM outbox_dest"),
                         [(None,)])
        self.spawn("next", "relay", "--config", self.ini)
        self.put("last")
        self.arrival("last")
        self.assert_each_arrived_once()

    def start_standby(self):
        standby = self.spawn("standby", "relay", "--config", self.ini)
        standby.wait_err("standing by")
        self.wait_idle()
        return standby

    def assert_still_stands_by(self, standby):
        self.assert_resumes(self.command())
        self.assert_no_harm()
        self.assertTrue(standby.is_running())
        self.assertNotIn(", epoch ", standby.err())


class Short(Stalls):
    def test_in_the_applications_commit(self):
        self.in_the_applications_commit()

    def test_in_the_receivers_commit(self):
        self.in_the_receivers_commit()

    def test_in_a_handlers_commit(self):
        self.start_firmware()
        self.command("hold")
        self.firmware.wait_out("holding\n")
        self.stall(lambda: self.firmware.tell("go"))
        self.assert_traffic_survives()

    def test_in_the_relays_checkpoint(self):
        self.start_firmware()
        self.stall_a_checkpoint()
        self.assert_traffic_survives()

    def test_beside_forwarding_at_qos_0(self):
        self.beside_forwarding(0)

    def test_an_alarm_of_another_process_leaves_after_its_commit(self):
        self.start_relay()
        put = self.stall_another_process()
        self.assert_resumes("stalled")
        self.assertEqual(put.popen.wait(), 0)
        self.assert_no_harm()

    def test_a_relay_stops_during_a_foreign_commit(self):
        self.start_relay(ack_delay_ms="20ms")
        self.stall_before_a_stop()
        self.assertEqual(self.relay.end(), 0)
        self.assert_stop_was_clean(self.relay)

    def test_a_standby_waits_during_a_foreign_commit(self):
        self.start_relay()
        standby = self.start_standby()
        self.stall_another_process()
        self.assert_still_stands_by(standby)


class Long(Stalls):
    def test_in_the_applications_commit_with_two_connections(self):
        self.in_the_applications_commit(single_connection=0)
        self.assertEqual(self.remote.err().count(" as gw1-commands ("), 1)

    def test_in_the_receivers_commit_with_two_connections(self):
        self.in_the_receivers_commit(single_connection=0)
        self.assertEqual(self.remote.err().count(" as gw1-commands ("), 1)

    def test_in_the_relays_sync_before_a_send(self):
        """The relay saves its cursor without a sync.  So its sync of the
        test's commit has something to write."""
        self.start_firmware(ack_delay_ms="20ms")
        self.db.wait_settled()
        self.stall(lambda: self.db.put("stalled", "gw/gw1/data"))
        self.assert_resumes("stalled", self.command())
        self.assert_no_harm()

    def test_in_a_foreign_commit_beside_a_firmware(self):
        self.start_firmware()
        self.stall_another_process()
        self.assert_traffic_survives()

    def test_in_the_commit_of_a_programs_reply(self):
        self.start_relay()
        syncs = self.card.state.syncs
        self.command()
        rig.wait_for(lambda: self.card.state.syncs > syncs, "its first commit")
        self.stall()
        self.assert_resumes(self.command())
        self.assert_no_harm()

    def test_beside_forwarding_at_qos_1(self):
        self.beside_forwarding(1)

    def test_in_the_commit_of_forwarding_at_qos_0(self):
        self.beside_forwarding(0, is_own_commit=True)

    def test_in_the_commit_of_forwarding_at_qos_1(self):
        self.beside_forwarding(1, is_own_commit=True)

    def test_in_the_commit_of_a_stop(self):
        self.start_relay()
        self.stall(lambda: self.relay.signal(signal.SIGTERM))
        self.assertEqual(self.relay.popen.wait(rig.WAIT_S), 0)
        self.assert_stop_was_clean(self.relay)

    def test_a_firmware_stops_during_a_foreign_commit(self):
        self.start_firmware(ack_delay_ms="20ms")
        self.stall_before_a_stop()
        self.assertEqual(self.firmware.finish(), 0)
        self.assert_stop_was_clean(self.firmware)

    def test_a_reload_during_a_foreign_commit(self):
        self.start_relay(ack_delay_ms="20ms")
        self.ini.write_text(self.ini.read_text("utf-8").replace(
            "bulk_rate = ", "bulk_rate = 1"), "utf-8")
        self.stall_before_a_stop()
        self.relay.signal(signal.SIGHUP)
        self.relay.wait_err("relaying\n", 2)
        self.arrival("stalled")
        self.assertNotIn("crash", self.relay.err())
        self.assert_each_arrived_once()

    def test_a_standby_waits_during_the_relays_checkpoint(self):
        self.start_relay()
        standby = self.start_standby()
        self.stall_a_checkpoint()
        self.put("waiting")
        self.assert_still_stands_by(standby)

    def test_just_before_a_ping_with_the_shortest_safe_keep_alive(self):
        """The receiver waits with Paho's lock, so the ping is late.  With a
        keep alive of 5 s, the broker sometimes ends the connection."""
        self.start_firmware(keepalive_s=f"{SAFE_KEEP_ALIVE_S}s")
        self.remote.wait_err("Received PINGREQ from gw1")
        time.sleep(SAFE_KEEP_ALIVE_S - .3)
        self.stall(self.alarm)
        self.assert_traffic_survives()
