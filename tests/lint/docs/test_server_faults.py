# SPDX-License-Identifier: MIT
# The first test with this lock installs the Debian that all of them use.
# ctest if: POSTBAG_WITH_TLS
# ctest: prove NAME=docs_follow_server_faults TIMEOUT=1800 SKIP_RETURN_CODE=77
#   RESOURCE_LOCK=machines COST=1000
"""The server's scripts meet mistakes and full disks, under a real systemd."""
import re

import test_fleet_guide as guide
from test_fleet_guide import BACKUPS, INSTALL, NEW_SERVER, WORKER

CRON = "env -i PATH=/usr/bin:/bin /usr/local/bin/"
OPTIONS = "/etc/postbag-backend/main.env"
BACK_UP = f"postbag-backup && mv {BACKUPS}/*Z backup"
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
                         "(?s)warning.*brkr.example.com.*DNS.*Installed")
        self.shell.run(f"cp {OPTIONS} before")
        self.assert_printed_commands_repair("not valid for broker.example.com")
        self.shell.run(f"cmp {OPTIONS} before && grep //localhost: before")

    def test_mistyped_name_in_the_options_of_the_workers(self):
        mistyped = INSTALL.replace("broker", "brkr")
        self.shell.run(
            f"{mistyped} && sed -i s/localhost/brkr.example.com/ {OPTIONS}")
        self.assertRegex(self.shell.output(mistyped),
                         "(?s)warning.*/etc/hosts.*Installed")
        second = OPTIONS.replace("main", "second")
        self.shell.run(f"cp {OPTIONS} {second}")
        self.assert_printed_commands_repair("not valid for broker.example.com")
        self.shell.run(f"cmp {OPTIONS} {second}")

    def test_own_certificate_of_the_broker_lacks_localhost(self):
        self.assertNotIn("cannot reach", self.shell.output(INSTALL))
        self.shell.run(
            f"rm {OPTIONS} && env -C /etc/mosquitto/certs {NEW} -subj"
            " /CN=broker.example.com -CA ca.pem -CAkey /etc/postbag-ca/ca.key"
            " -keyout broker.example.com.key -out broker.example.com.pem &&"
            " chmod 640 /etc/mosquitto/certs/*.key &&"
            " systemctl restart mosquitto")
        self.assert_works()

    def test_database_of_another_role(self):
        self.sql("CREATE DATABASE fleet", "postgres")
        self.assert_refused(INSTALL, "postgres owns")
        self.assert_printed_commands_repair("postgres owns")

    def test_revoked_worker(self):
        self.shell.run(f"{INSTALL} && postbag-ca revoke backend")
        self.assert_printed_commands_repair("certificate is revoked")

    def test_worker_of_another_authority(self):
        self.shell.run(f"{INSTALL} && env -C /etc/postbag-backend {NEW} -subj"
                       " /CN=backend -keyout backend.key -out backend.pem &&"
                       " chmod 640 /etc/postbag-backend/backend.key")
        self.assert_printed_commands_repair("not from the broker's CA")

    def test_upgrade_with_a_second_listener_and_more_units(self):
        shell = self.shell
        shell.run(f"{INSTALL} && cd /etc/mosquitto/certs && postbag-ca issue"
                  " db.example.com && chown mosquitto db.* && cd")
        shell.run("cd /etc/mosquitto/conf.d && sed -n 's/8883/8884/;"
                  " s/broker.ex/db.ex/; /^listener/,/^require/p' postbag.conf"
                  " >second.conf && echo tls_version tlsv1.3 >>postbag.conf"
                  " && systemctl restart mosquitto && cd /etc/postbag-backend")
        shell.run("sed /LISTEN/d main.env >two.env && { grep _DB main.env;"
                  " echo PUSH_URL=http://127.0.0.1:9; } >push.env")
        shell.run("systemctl start postbag-backend@two"
                  " postbag-backend-push@push")
        with self.subTest("the second listener's name"):
            self.assertRegex(shell.output(INSTALL.replace("broker.", "db.")),
                             "Installed, and restarted.*@push.*@two")
        shell.run("echo POSTBAG_BACKEND_HANDLER=absent:handle >>two.env")
        self.assert_refused(INSTALL, "No module named 'absent'")
        shell.run("systemctl is-active postbag-backend-push@push")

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
        shell.run(f"rm -r {BACKUPS}/*")
        for _ in range(5):
            shell.run("postbag-backup")
        self.assertEqual(len(self.backups()), 2)

        shell.run("sed -i s,///fleet,//db.example.com/fleet,"
                  " /etc/postbag-backend/main.env")
        self.assert_refused("postbag-backup", "only the local database")

    def test_pruning_keeps_the_useful_backups(self):
        shell = self.shell
        shell.run(f"{INSTALL} && mount -m -t tmpfs -o size=5m tmpfs {BACKUPS}"
                  f" && cd {BACKUPS}")
        week = [f"2001-01-0{day}T033000Z" for day in range(1, 7)]
        for extra in "2999-01-01T033000Z", "2001-01-06T120000Z":
            with self.subTest(extra):
                shell.run(f"rm -rf ./*Z && mkdir {extra} {' '.join(week)}"
                          " && postbag-backup")
                self.assertEqual(self.backups()[:-1], week)

        # One more backup fits, and hard links hold the others.
        shell.run(f"mv {self.backups()[-1]} .held && rm -r ./*Z")
        for name in week:
            shell.run(f"cp -al .held {name}")
        shell.run("fallocate -l $((4608 - 3 * $(du -sk .held | cut -f1)))K"
                  " .filler && postbag-backup")
        self.assertEqual(self.backups()[:-1], week[1:])

    def test_failed_restore_leaves_the_server_running(self):
        shell = self.shell
        shell.run("cd /var/lib && systemctl stop 'postgresql*' && mv"
                  " postgresql old &&"
                  " mount -m -t tmpfs -o size=2g tmpfs postgresql && cp"
                  " -aT old postgresql && systemctl start postgresql && cd")
        shell.run(f"{INSTALL} && systemctl start postbag-backend@main")
        self.sql("CREATE TABLE wide AS SELECT repeat('x', 1000)"
                 " FROM generate_series(1, 50000)")
        shell.run(BACK_UP)
        with self.subTest("a client prevents the swap"):
            shell.run("systemd-run -u client --uid postbag-backend"
                      " psql fleet -c 'SELECT pg_sleep(900)'")
            self.assert_refused("postbag-restore backup", "other clients")
            self.assertEqual(shell.output(WORKER), "active")

        # The first restore runs short while it loads.
        for free_mb in 1030, 40:
            with self.subTest(free_mb=free_mb):
                shell.run("mount -o remount,size=$(($(df -B1 --output=used"
                          f" /var/lib/postgresql | sed 1d) + {free_mb}000000))"
                          " /var/lib/postgresql")
                self.assert_refused("postbag-restore backup", "no room")
                self.assertNotIn("fleet_", self.sql("TABLE pg_database"))
                self.assertEqual(shell.output(WORKER), "active")

    def test_restore_with_own_role_local_broker_and_linked_authority(self):
        shell = self.shell
        shell.run(INSTALL)
        self.sql("CREATE ROLE app LOGIN PASSWORD 'secret';"
                 r' REASSIGN OWNED BY \"postbag-backend\" TO app')
        shell.run(f"sed -i s,///fleet,//app:secret@localhost/fleet, {OPTIONS}"
                  " && systemctl start postbag-backend@main")
        shell.until("curl -s -w ' %{http_code}' localhost:8080/ready", "200")
        shell.run(f"sed -i s,mqtts:.*,mqtt://localhost:1883, {OPTIONS} &&"
                  " mv /etc/postbag-ca /opt && ln -s /opt/postbag-ca /etc &&"
                  f" {BACK_UP}")
        with self.subTest("the same server"):
            shell.run("postbag-restore backup && postbag-backend status")
        shell.run("systemctl stop postbag-backend@main && rm -r /etc/postbag*")
        self.sql("DROP DATABASE fleet", "postgres")
        with self.subTest("a new server"):
            shell.run(f"{NEW_SERVER.strip()} && postbag-backend status")
        shell.run("rm -r /opt/postbag-ca && postbag-ca issue gw1")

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
        self.assertNotIn("systemctl enable", shell.output(INSTALL))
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
