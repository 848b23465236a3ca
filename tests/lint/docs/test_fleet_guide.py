# SPDX-License-Identifier: MIT
"""Follows the pages "Run a fleet" and "Let your service and staff in" with
PostgreSQL, mosquitto, nginx and a relay.

Their paths lead into the test's folder. `useradd`, `runuser` and `systemctl`
are mocks, so that the test needs no root and changes nothing on the machine.
"""
import base64
import contextlib
import http.client
import os
import ssl
import sys
import unittest
from pathlib import Path

import harness
import pages
import servers
from reader import Reader

sys.path.append(os.path.join(pages.ROOT, "tests/integration/backend"))
import backend  # noqa: E402, F401
import services  # noqa: E402

PAGE = pages.read("docs/guides/fleet.md")
ACCESS = pages.read("docs/guides/access.md")
PRODUCTION = pages.read("docs/guides/production.md")
FOLDERS = ("/etc/postbag-backend", "/etc/postbag", "/etc/mosquitto",
           "/etc/nginx/conf.d", "/etc/nginx",
           "/etc/systemd/system", "/var/lib/postbag", "/usr/local/bin", "/opt")
MOCK_RUNUSER = '#!/bin/sh\nexport PGUSER=$2; shift 3; exec "$@"\n'
MOCKS = """useradd() { :; }
systemctl() { case $* in
    stop*) [ -z "$worker" ] || { kill $worker; wait $worker; } && worker=;;
    *postgresql | *nginx) ;;
    kill*) kill -$3 $broker;;
    *mosquitto) kill $broker; wait $broker
        /usr/sbin/mosquitto -c broker.conf 2>broker.log & broker=$!;;
    *) env PGUSER=postbag-backend $(cat /etc/postbag-backend/main.env) \
        /opt/postbag-backend/bin/postbag-backend run 2>>worker.log & worker=$!
esac; }"""
CONFIG = "/etc/postbag/gateway.ini"
DB = "/var/lib/postbag/gateway.db"


class Nginx(servers.Server):
    """An nginx with the guide's file."""

    def __init__(self, folder, port):
        self.port = port
        temporary = "".join(f"{kind}_temp_path {folder}/nginx;" for kind in (
            "client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        super().__init__(folder, ["nginx", "-e", "stderr", "-c"], f"""
            daemon off; master_process off; pid {folder}/nginx.pid; events {{}}
            http {{ access_log off; {temporary}
                include {folder}/etc/nginx/conf.d/*.conf; }}""")


class Fleet(harness.CliTest):
    def setUp(self):
        super().setUp()
        for folder in FOLDERS:
            os.makedirs(self.folder + folder, exist_ok=True)
        os.chmod(self.write("usr/local/bin/runuser", MOCK_RUNUSER), 0o700)
        port, self.page_port = harness.free_port(), harness.free_port()
        as_root = "\nuser root" if os.geteuid() == 0 else ""
        self.reader = Reader(self.folder, harness.POSTBAG, {
            **{folder: self.folder + folder for folder in FOLDERS},
            "listener 8883":
                f"persistence true{as_root}\nlistener {port} 127.0.0.1",
            "8883": str(port), "8080": str(harness.free_port()),
            "broker.example.com": "localhost",
            "-g postbag-backend": f"-g {os.getgid()}",
            "-g www-data": f"-g {os.getgid()}",
            "db.example.com": "127.0.0.1", "192.0.2.10": "127.0.0.1",
            "addresses = '*'": "addresses = '127.0.0.1'",
            "listen 443": f"listen 127.0.0.1:{self.page_port}",
            "-m venv": "-m venv --without-pip --system-site-packages",
            "pip install": "pip install --no-index --no-deps"})
        self.addCleanup(self.reader.close)
        self.addCleanup(lambda: print(self.reader.type("tail *.log")[1]))
        self.reader.run(f"PATH=/usr/local/bin:$PATH; {MOCKS}")
        self.reader.follow(PRODUCTION.partition("## Start the back end")[0])
        self.rest = PAGE
        self.new_cluster()

    def new_cluster(self):
        """Starts a PostgreSQL with TLS that admits nobody over the network."""
        server = self.server = services.Postgresql(
            self.enterContext(contextlib.ExitStack()), "--fsync=off")
        server.sql("CREATE ROLE postgres LOGIN SUPERUSER;"
                   " ALTER SYSTEM SET listen_addresses = ''")
        server.stop()
        folder, port = server.log.parent, harness.free_port()
        (folder / "data/pg_hba.conf").write_text("local all all trust\n")
        copy = f"install -m 600 -o {folder.stat().st_uid}"
        self.reader.run(f"{copy} localhost.pem {folder}/data/server.crt &&"
                        f" {copy} localhost.key {folder}/data/server.key")
        self.reader.type(f"export PGHOST={folder} PGPORT={port}")
        server.command = [word for word in server.command
                          if word not in ("-h", "")] + ["-l", f"-p{port}"]
        server.start()

    def let_the_service_in(self):
        login, _, rest = ACCESS.partition("The following SQL")
        self.reader.follow(login)
        self.server.stop()
        self.server.start()
        self.reader.follow(rest)
        again = "/usr/bin/python3 service.py gw1 order-17"
        self.reader.until(f"PGPASSWORD=x {again}", "authentication failed")
        self.reader.until(f"PGPASSWORD=$(cat shop.password) {again}",
                          """answered b'{"litres":5}' (True""")
        self.assertEqual(Path(self.path("doses")).read_text(), '{"litres":5}')
        self.reader.until("postbag-backend settings", "gw1 interval_s 60")
        self.reader.run(
            "rm doses; psql -U shop fleet -c 'TABLE postbag_setting_state;"
            " DELETE FROM postbag_command WHERE sends = 0;"
            " DELETE FROM postbag_message RETURNING *'")

    def assert_page_needs_its_password(self):
        self.reader.run("for end in pem key; do"
                        " cp localhost.$end /etc/nginx/fleet.$end; done")
        self.addCleanup(Nginx(self.folder, self.page_port).clean_up)
        tls = ssl.create_default_context(cafile=self.path("ca.pem"))
        right = Path(self.path("staff.password")).read_bytes().strip()
        for path in "/", "/gateway?name=gw1", "/metrics":
            for password, status in (b"wrong", 401), (right, 200):
                login = b"Basic " + base64.b64encode(b"staff:" + password)
                with contextlib.closing(http.client.HTTPSConnection(
                        "localhost", self.page_port, context=tls)) as client:
                    client.request("GET", path, headers={
                        "Host": "fleet.example.com", "Authorization": login})
                    self.assertEqual(client.getresponse().status, status)

    def assert_truncated_dump_leaves_the_database(self, readings):
        self.reader.run("mv fleet.dump whole; head -c -900 whole >fleet.dump")
        with self.assertRaisesRegex(AssertionError, "end of file"):
            self.reader.commands(
                pages.blocks(PAGE.partition("To restore")[2], "sh")[0])
        self.wait_for_readings(readings)
        self.reader.run("mv whole fleet.dump")

    def lose_the_server(self):
        """Leaves the backups, and what a new installation has."""
        self.server.stop()
        self.new_cluster()
        self.reader.run("rm -r roles.sql ca.key revoked.txt /etc/mosquitto/*"
                        " /etc/postbag-backend /usr/local/bin/postbag-backend"
                        " && tar -xf authority.tar && ls revoked.txt")
        install = pages.blocks(PAGE.partition("## The server")[2], "sh")[0]
        self.reader.commands(install.partition("/usr/bin/python3")[0])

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
        self.let_the_service_in()
        self.assert_page_needs_its_password()
        self.put("a", "a")
        run("mv acl /etc/mosquitto; ln -s /etc/mosquitto/acl")
        self.follow_up_to("A new server")
        self.put("b", "ab")
        self.assert_truncated_dump_leaves_the_database("ab")
        self.lose_the_server()
        self.follow_up_to("**Run `recover`")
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
    harness.need("sqlite3", "openssl", "mosquitto_pub", "psql", "nginx")
    unittest.main(verbosity=2)
