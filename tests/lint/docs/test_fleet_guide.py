# SPDX-License-Identifier: MIT
"""Follows the page "Run a fleet" with PostgreSQL, mosquitto and a relay.

Its paths lead into the test's folder. `useradd`, `runuser` and `systemctl` are
mocks, so that the test needs no root and changes nothing on the machine."""
import os
import sys
import unittest
from pathlib import Path

import harness
import pages
from reader import Reader

sys.path.append(os.path.join(pages.ROOT, "tests/integration/backend"))
import backend  # noqa: E402

PAGE = pages.read("docs/guides/fleet.md")
PRODUCTION = pages.read("docs/guides/production.md")
FOLDERS = ("/etc/postbag-backend", "/etc/postbag", "/etc/mosquitto",
           "/etc/systemd/system", "/var/lib/postbag", "/usr/local/bin", "/opt")
MOCK_RUNUSER = '#!/bin/sh\nexport PGUSER=$2; shift 3; exec "$@"\n'
MOCKS = """useradd() { :; }
systemctl() { case $* in
    stop*) kill $worker; wait $worker;;
    kill*) kill -$3 $broker;;
    *mosquitto) kill $broker; wait $broker
        /usr/sbin/mosquitto -c broker.conf 2>broker.log & broker=$!;;
    *) env PGUSER=postbag-backend $(cat /etc/postbag-backend/main.env) \
        /opt/postbag-backend/bin/postbag-backend run 2>>worker.log & worker=$!
esac; }"""
CONFIG = "/etc/postbag/gateway.ini"
DB = "/var/lib/postbag/gateway.db"


class Fleet(harness.CliTest):
    def setUp(self):
        super().setUp()
        self.server = backend.postgresql()
        self.server.sql("CREATE ROLE postgres LOGIN SUPERUSER")
        for folder in FOLDERS:
            os.makedirs(self.folder + folder)
        os.chmod(self.write("usr/local/bin/runuser", MOCK_RUNUSER), 0o700)
        port = harness.free_port()
        as_root = "\nuser root" if os.geteuid() == 0 else ""
        self.reader = Reader(self.folder, harness.POSTBAG, {
            **{folder: self.folder + folder for folder in FOLDERS},
            "listener 8883":
                f"persistence true{as_root}\nlistener {port} 127.0.0.1",
            "8883": str(port), "8080": str(harness.free_port()),
            "broker.example.com": "localhost",
            "-g postbag-backend": f"-g {os.getgid()}",
            "-m venv": "-m venv --without-pip --system-site-packages",
            "pip install": "pip install --no-index --no-deps"}, {
            "PGHOST": str(self.server.log.parent), "PGPORT": "5432"})
        self.addCleanup(self.reader.close)
        self.addCleanup(lambda: print(self.reader.type("tail *.log")[1]))
        self.reader.run(f"PATH=/usr/local/bin:$PATH; {MOCKS}")
        self.reader.follow(PRODUCTION.partition("## Start the back end")[0])
        self.rest = PAGE

    def follow_up_to(self, words):
        end = self.rest.index(words)
        self.reader.follow(self.rest[:end])
        self.rest = self.rest[end:]

    def provision(self, name):
        self.reader.run(f"cp ca.pem /etc/postbag; for end in pem key; do"
                        f" cp {name}.$end /etc/postbag/device.$end; done")

    def boot(self):
        self.reader.run(f"postbag relay -c {CONFIG} 2>relay.log & relay=$!")
        self.reader.until("cat relay.log", "subscribed")

    def shorten_delays_and_add_a_handler(self):
        path = Path(self.folder + CONFIG)
        short = {"receipt_s": 1, "ack_delay_ms": 50, "start_jitter_ms": 1,
                 "run_dir": self.run_dir}
        text = "".join(line for line in path.read_text().splitlines(True)
                       if line.partition(" ")[0] not in short)
        path.write_text(text.replace("[postbag]\n", "[postbag]\n" + "".join(
            f"{name} = {value}\n" for name, value in short.items())).replace(
            "[consumer commands]\n",
            f"[consumer commands]\nexec = tee -a {self.path('doses')}\n"))

    def wait_for_readings(self, text):
        self.reader.until(
            "psql -U shop fleet -Atc \"SELECT 'all ' || string_agg(encode("
            "payload, 'escape'), '' ORDER BY payload) FROM postbag_message\"",
            f"all {text}")

    def put(self, reading, stored):
        self.reader.run(f"postbag put {DB} gw/gw1/data -m {reading}")
        self.wait_for_readings(stored)
        self.reader.until(
            f"postbag status -c {CONFIG} -o json | grep -oE"
            " '\"(pending|unconfirmed)\": ?[0-9]+' | tr -dc 0-9 | tr -s 0",
            "0")

    def test_restore_loses_nothing_and_a_replacement_runs_no_old_command(self):
        run, until = self.reader.run, self.reader.until
        self.follow_up_to("At each boot")
        self.provision("gw1")
        self.shorten_delays_and_add_a_handler()
        self.follow_up_to("## The server")
        until(f"sqlite3 {DB} 'PRAGMA page_size'", "1024")
        until(f"stat -c %a {DB}", "600")
        self.boot()
        self.follow_up_to("## Back up")
        self.put("a", "a")
        self.follow_up_to("To restore")
        self.put("b", "ab")
        self.follow_up_to("**Resend")
        self.wait_for_readings("a")
        self.follow_up_to("## Revoke")
        self.wait_for_readings("ab")

        # The first command waits at the broker, and the second behind it.
        run("kill -STOP $relay; postbag-backend send gw1 dose -m sent")
        run("psql -U shop fleet -c \"INSERT INTO postbag_command(gateway,"
            " name, payload) VALUES ('gw1', 'dose', 'unsent')\"")
        until("grep cmd/dose broker.log", "Sending PUBLISH to gw1")
        run("kill -9 $relay; wait $relay; rm /var/lib/postbag/*")
        run("echo crlfile /etc/mosquitto/crl.pem >>broker.conf")
        self.follow_up_to("## Replace")
        until("mosquitto_pub -h localhost -p 8883 --cafile ca.pem --cert"
              " gw1.pem --key gw1.key -t x -n; cat broker.log",
              "certificate verify failed")
        run("$new -subj /CN=gw1 -CA ca.pem -CAkey ca.key -keyout new.key"
            " -addext basicConstraints=CA:FALSE -out new.pem")
        self.follow_up_to("## What still")
        # A crash of the broker must not bring the old session back.
        run("kill -9 $broker; systemctl restart mosquitto")
        self.provision("new")
        run(f"postbag init -c {CONFIG}")
        self.boot()
        run("postbag-backend send gw1 dose -m new --timeout 60")
        self.assertEqual(Path(self.path("doses")).read_text(), "new")
        until("postbag-backend status", "gw1 OK")


if __name__ == "__main__":
    harness.need("sqlite3", "openssl", "mosquitto_pub", "psql")
    unittest.main(verbosity=2)
