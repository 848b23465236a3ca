# SPDX-License-Identifier: MIT
"""postbag relay as a service: what it tells the service manager, and what a
reload does."""
import os
import signal
import socket
import unittest

from harness import DEADLINE_S, OK, Relay, RelayCase, wait_for

KILLPOINT = os.environ.get("POSTBAG_KILLPOINT")


class Manager:
    """Listens as systemd does."""

    def __init__(self, address, watchdog_us=None):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(address.replace("@", "\0", 1))
        self.socket.settimeout(DEADLINE_S)
        self.env = {"NOTIFY_SOCKET": address}
        if watchdog_us:
            self.env["WATCHDOG_USEC"] = str(watchdog_us)

    def hear(self):
        return self.socket.recv(4096).decode()

    def hear_until(self, state):
        heard = []
        while not heard or heard[-1] != state:
            heard.append(self.hear())
        return heard


class ServiceCase(RelayCase):
    def serve(self, manager, config=None):
        self.addCleanup(manager.socket.close)
        relay = Relay(config or self.config(self.broker().port),
                      self.path("gw.log"), env=manager.env)
        self.addCleanup(relay.close)
        return relay


class Service(ServiceCase):
    def test_service_is_ready_when_it_relays_and_says_that_it_stops(self):
        manager = Manager(self.path("notify"))
        relay = self.serve(manager)
        self.assertEqual(manager.hear(), "READY=1")
        self.assertIn("<5>relaying\n", relay.log_text())
        self.assertEqual(relay.stop(), OK)
        self.assertEqual(manager.hear(), "STOPPING=1")

    def test_service_talks_to_an_abstract_socket(self):
        manager = Manager(f"@postbag-test-{os.getpid()}")
        self.serve(manager)
        self.assertEqual(manager.hear(), "READY=1")

    def test_service_manager_that_is_gone_is_told_and_not_needed(self):
        manager = Manager(self.path("notify"))
        os.unlink(self.path("notify"))
        relay = self.serve(manager)
        wait_for(lambda: "NOTIFY_SOCKET: READY=1: " in relay.log_text(),
                 "the socket that is gone is told")
        self.wait_for_status(link="up")
        self.assertEqual(relay.stop(), OK)

    def test_service_manager_with_a_name_too_long_is_told(self):
        manager = Manager(self.path("notify"))
        manager.env["NOTIFY_SOCKET"] = "/" + "x" * 200
        relay = self.serve(manager)
        wait_for(lambda: "NOTIFY_SOCKET: READY=1: " in relay.log_text(),
                 "the name that is too long is told")

    def test_service_leaves_the_watchdog_of_another_process_alone(self):
        manager = Manager(self.path("notify"), watchdog_us=20_000)
        manager.env["WATCHDOG_PID"] = "1"
        relay = self.serve(manager)
        self.assertEqual(manager.hear(), "READY=1")
        self.wait_for_status(link="up")
        self.assertEqual(relay.stop(), OK)
        self.assertEqual(manager.hear(), "STOPPING=1")

    def test_service_feeds_the_watchdog_while_the_thread_runs(self):
        manager = Manager(self.path("notify"), watchdog_us=200_000)
        self.serve(manager)
        self.assertEqual(manager.hear(), "READY=1")
        for _ in range(3):
            self.assertEqual(manager.hear(), "WATCHDOG=1")

    @unittest.skipUnless(KILLPOINT, "nothing is preloaded below a sanitizer")
    def test_service_starves_the_watchdog_when_the_thread_stands_still(self):
        manager = Manager(self.path("notify"), watchdog_us=2_000_000)
        # the first three are of the opening
        manager.env.update(LD_PRELOAD=KILLPOINT, KILLPOINT="fdatasync:4:hang")
        relay = self.serve(manager)
        self.assertEqual(manager.hear(), "READY=1")
        wait_for(lambda: "the relay's thread has been stuck for "
                 in relay.log_text(), "it is told")
        manager.socket.settimeout(0)
        with self.assertRaises(BlockingIOError):
            while self.assertEqual(manager.hear(), "WATCHDOG=1") is None:
                continue
        manager.socket.settimeout(3)
        self.assertRaises(TimeoutError, manager.hear)


class Reload(ServiceCase):
    def reload(self, relay, manager):
        relay.process.send_signal(signal.SIGHUP)
        heard = manager.hear_until("READY=1")
        self.assertEqual(heard[0], "RELOADING=1")

    def begin(self, more=""):
        manager = Manager(self.path("notify"))
        self.port = self.broker().port
        relay = self.serve(manager, self.config(self.port, more=more))
        self.assertEqual(manager.hear(), "READY=1")
        self.wait_for_status(link="up")
        return manager, relay

    def test_reload_takes_the_new_configuration_and_loses_nothing(self):
        manager, relay = self.begin()
        for number in range(50):
            self.put("t", str(number))
        self.config(self.port, more="[postbag]\nbulk_rate = 77\n")
        self.reload(relay, manager)
        self.wait_for_status(delivered=50, pending=0, bulk_rate=77, link="up",
                             ledger_gap=0)

    def test_reload_moves_to_another_broker(self):
        manager, relay = self.begin()
        other = self.broker()
        self.config(other.port)
        self.reload(relay, manager)
        self.put("t", "there")
        self.wait_for_status(delivered=1, link="up")

    def test_reload_of_a_wrong_configuration_goes_on_with_the_old_one(self):
        manager, relay = self.begin()
        self.config(self.port, more="[postbag]\nbulk_rate = many\n")
        self.reload(relay, manager)
        self.assertIn("bulk_rate must be a number", relay.log_text())
        self.assertIn("continuing with the old config", relay.log_text())
        self.put("t", "still")
        self.wait_for_status(delivered=1, link="up")

    def test_reload_that_cannot_begin_goes_back_to_the_old_one(self):
        manager, relay = self.begin()
        path = self.config(self.port)
        with open(path, encoding="utf-8") as file:
            text = file.read()
        self.write("gw.ini", text.replace(self.db, self.path("no/such.db")),
                   0o600)
        self.reload(relay, manager)
        self.assertIn("no/such.db", relay.log_text())
        self.assertIn("continuing with the old config", relay.log_text())
        self.put("t", "still")
        self.wait_for_status(delivered=1, link="up")
        self.assertEqual(relay.stop(), OK)

    def test_reload_that_cannot_go_back_either_ends_the_relay(self):
        os.mkdir(self.path("media"))
        self.db = self.path("media/gw.db")
        self.init()
        manager, relay = self.begin()
        os.rename(self.path("media"), self.path("gone"))
        self.config(self.port, more="[postbag]\nbulk_rate = 77\n")
        relay.process.send_signal(signal.SIGHUP)
        self.assertNotEqual(relay.process.wait(DEADLINE_S), OK)
        self.assertIn("media", relay.log_text())

    def test_reload_of_the_same_connects_anew(self):
        manager, relay = self.begin()
        before = relay.log_text().count("outbound link: connected")
        self.reload(relay, manager)
        wait_for(lambda: relay.log_text().count("outbound link: connected")
                 > before, "it connects anew")
        self.assertEqual(relay.log_text().count("relaying"), 1)


if __name__ == "__main__":
    unittest.main()
