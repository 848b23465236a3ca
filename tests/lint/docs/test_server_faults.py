# SPDX-License-Identifier: MIT
"""The server's scripts meet mistakes and full disks, under a real systemd."""
import re

import test_fleet_guide as guide
from test_fleet_guide import BACKUPS, INSTALL, NEW_SERVER, WORKER

CRON = "env -i PATH=/usr/bin:/bin /usr/local/bin/"
NEW = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"


class Case(guide.Case):
    def setUp(self):
        super().setUp()
        self.shell = self.server.shell

    def assert_works(self):
        self.assertIn("Installed", self.shell.output(INSTALL))
        self.shell.run("systemctl start postbag-backend@main")
        self.shell.until("curl -s -w ' %{http_code}' localhost:8080/ready",
                         "200")


class Install(Case):
    def assert_printed_commands_repair(self, cause):
        said = self.assert_refused(INSTALL, cause)
        self.shell.commands("\n".join(re.findall(r"(?m)^    (\w.*)", said)))
        self.assert_works()

    def test_mistyped_name(self):
        self.assertRegex(self.shell.output(INSTALL.replace("broker", "brkr")),
                         "(?s)warning.*/etc/hosts.*Installed")
        self.assert_printed_commands_repair("not valid for broker.example.com")

    def test_database_of_another_role(self):
        self.sql("CREATE DATABASE fleet", "postgres")
        self.assert_refused(INSTALL, "postgres owns")
        self.assert_printed_commands_repair("postgres owns")

    def test_revoked_worker(self):
        self.shell.run(f"{INSTALL} && postbag-ca revoke backend")
        self.assert_printed_commands_repair("certificate is revoked")

    def test_listener_without_certificates(self):
        self.shell.save("/etc/mosquitto/conf.d/own.conf", "listener 1883\n")
        self.assert_refused(INSTALL, "own.conf requires no certificates")

    def test_ports_are_taken(self):
        for port in 8883, 8080:
            self.shell.run(f"systemd-run -u port{port} --socket-property"
                           f" ListenStream={port} sleep infinity")
        self.assert_refused(INSTALL, "Address already in use")
        self.shell.run("systemctl stop port8883.socket")
        self.assert_refused(INSTALL, "cannot listen on 8080")
        self.shell.run("systemctl stop port8080.socket mosquitto")
        self.assert_refused(INSTALL, "systemctl restart mosquitto")
        self.shell.run("systemctl restart mosquitto")
        self.assert_works()

    def test_own_intermediate_authority(self):
        self.shell.run(f"mkdir /etc/postbag-ca && cd /etc/postbag-ca && {NEW}"
                       " -subj /CN=root -keyout root.key -out root.pem")
        make = (f"{NEW} -subj /CN=own -CA root.pem -CAkey root.key"
                " -keyout ca.key -out ca.pem -addext keyUsage=keyCertSign")
        self.shell.run(make)
        self.assert_refused(INSTALL, "append its root")
        self.shell.run("cat root.pem >>ca.pem")
        self.assert_refused(INSTALL, "cRLSign")
        self.shell.run(f"{make},cRLSign && cat root.pem >>ca.pem")
        self.assert_works()

    def test_failed_upgrade_starts_the_worker_again(self):
        self.assert_works()
        self.sql("ALTER DATABASE fleet ALLOW_CONNECTIONS false", "postgres")
        self.assert_refused(INSTALL, "not currently accepting connections")
        self.assertEqual(self.shell.output(WORKER), "active")


class Backup(Case):
    def backups(self):
        return self.shell.output(f"ls {BACKUPS}").split()

    def add_megabytes(self, count):
        self.sql(f"CREATE TABLE noise{count} AS SELECT gen_random_uuid()"
                 f" FROM generate_series(1, {count} * 48000)")

    def test_seven_stay_while_there_is_room_and_a_failure_deletes_none(self):
        shell = self.shell
        self.assert_works()
        shell.run(CRON + "postbag-backend status")
        shell.run(f"mount -m -t tmpfs -o size=5m tmpfs {BACKUPS}")
        # These date from before a correction of the clock.
        old = [f"2999-01-0{day}T000000Z" for day in range(1, 8)]
        shell.run(f"env -C {BACKUPS} mkdir mine {' '.join(old)}")
        self.assertRegex(shell.output(CRON + "postbag-backup"), r"\AWrote.*\Z")
        new, *others = self.backups()
        self.assertEqual(others, [*old[1:], "mine"])
        self.assertEqual(shell.output(
            f"find {BACKUPS}/{new} -perm /go=rwx -o ! -user root"), "")

        self.add_megabytes(5)
        self.assert_refused("postbag-backup", "no room")
        self.sql("DROP TABLE noise5")
        self.sql("ALTER DATABASE fleet ALLOW_CONNECTIONS false", "postgres")
        self.assert_refused("postbag-backup", "cannot write fleet.dump")
        self.sql("ALTER DATABASE fleet ALLOW_CONNECTIONS true", "postgres")
        self.assertEqual(self.backups(), [new, *others])

        self.add_megabytes(1)
        shell.run(f"rmdir {BACKUPS}/2999* {BACKUPS}/mine")
        for _ in range(5):
            shell.run("postbag-backup")
        self.assertEqual(len(self.backups()), 2)

        shell.run("sed -i s,///fleet,//db.example.com/fleet,"
                  " /etc/postbag-backend/main.env")
        self.assert_refused("postbag-backup", "only the local database")

    def test_restore_after_install_and_after_a_failure(self):
        self.shell.run(INSTALL)
        self.sql("CREATE ROLE shop; GRANT SELECT ON postbag_status TO shop")
        self.shell.run(f"postbag-backup && mv {BACKUPS}/*/* .")
        old, self.server = self.server, self.machine("server")
        self.server.take(old, "root/fleet.dump", "root/server.tar")
        old.remove()
        self.server.boot()
        shell = self.shell = self.server.shell
        shell.run(f"{INSTALL} && mkdir backup && cp server.tar backup &&"
                  " head -c -900 fleet.dump >backup/fleet.dump")
        self.assert_refused(NEW_SERVER, "another CA")
        shell.run("mv /etc/postbag-ca /etc/postbag-backend .")
        self.assert_refused(NEW_SERVER, "end of file")
        self.assert_refused("postbag-backup", "partly restored")
        shell.run(f"cp fleet.dump backup && {NEW_SERVER}")
        self.assert_works()

        # PostgreSQL alone has lost its files.
        shell.run("pg_lsclusters -h | while read -r version _; do"
                  " pg_dropcluster --stop $version main &&"
                  " pg_createcluster --start $version main; done")
        shell.run(CRON + "postbag-restore backup")
        self.sql("SET ROLE shop; TABLE postbag_status")
        self.assert_works()


if __name__ == "__main__":
    guide.main()
