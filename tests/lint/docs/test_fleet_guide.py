# SPDX-License-Identifier: MIT
# The first test with this lock installs the Debian that all of them use.
# ctest if: POSTBAG_WITH_TLS
# ctest: prove NAME=docs_follow_fleet TIMEOUT=1800 SKIP_RETURN_CODE=77
#   RESOURCE_LOCK=machines COST=1000
"""Follows "Run a fleet" and the pages that it uses, on machines with a real
systemd. The gateway gw1 runs the Python guide's program, and gw2 the starter.

The commands run as the pages have them. Only the gateways' timers are shorter.
"""
import contextlib
import os
import re
import shutil
import sys
import tempfile
import time
import unittest
import uuid
from pathlib import Path

import git_history
import harness
import machines
import pages
import rig
import starter_service
from machines import host
from reader import Reader

PAGE = pages.read("docs/guides/fleet.md")
RESTORES = pages.read("docs/backend/restore.md")
STARTER = "boards/starter/README.md"
SERVER = pages.section(PAGE, "## The server")
PACKAGES = pages.quoted(re.search("install the packages.*", SERVER)[0])


def steps(heading):
    return pages.blocks(pages.section(PAGE, heading), "sh")


ISSUE, SIGN, PROVISION, ASK = steps("## Add a gateway")
BACK_UP, _, REHEARSE, RESEND, RESTORE, NEW_SERVER, RECOVER = pages.blocks(
    RESTORES, "sh")
RETIRE, REPLACE = steps("## Replace or retire a gateway")
INSTALL = steps("## The server")[0].splitlines()[0]

ADDRESSES = {"server": "192.0.2.1", "gw1": "192.0.2.10", "gw2": "192.0.2.11",
             "spare": "192.0.2.2"}
HOSTS = "192.0.2.1 broker.example.com db.example.com fleet.example.com"
TIMERS = ("receipt_s = 2s\nack_delay_ms = 100\nstart_jitter_ms = 1\n"
          "reconnect_cap_ms = 3s")
DB = "/var/lib/postbag/gateway.db"
BACKUPS = "/var/backups/postbag"
WORKER = "systemctl show -P ActiveState postbag-backend@main"
BROKER_LOG = "journalctl -q -u mosquitto"
YEAR_S = 365 * 86400


def configure(gateway, text):
    """Puts options in place of those with the same keys."""
    path = gateway.root / "etc/postbag/gateway.ini"
    ini = path.read_text()
    for line, key in re.findall(r"(?m)^((\w+) = .*)", text):
        ini = re.sub(rf"(?m)^{key} = .*\n", "", ini).replace(
            "\n[postbag]\n", f"\n[postbag]\n{line}\n")
    path.write_text(ini)


def query(gateway, sql, db=DB):
    return gateway.shell.output(
        f'sqlite3 -readonly -cmd ".timeout 30000" {db} "{sql}"')


class Case(harness.CliTest):
    def setUp(self):
        super().setUp()
        self.machines, self.put = [], set()
        # New gateways get this Postbag, and follow its manual.
        self.source, self.build = pages.ROOT, os.environ["BUILD_DIR"]
        self.server = self.machine("server")
        self.server.boot()

    def sql(self, text, database="fleet"):
        return self.server.shell.output(
            f'env -C / runuser -u postgres -- psql {database} -Atc "{text}"')

    def machine(self, role, original=None):
        machine = machines.Machine(self.path(f"{role}-{len(self.machines)}"),
                                   ADDRESSES[role], HOSTS, original)
        self.machines.append(machine)
        self.addCleanup(machine.remove)
        return machine

    @contextlib.contextmanager
    def journals_on_failure(self):
        try:
            yield
        except AssertionError:
            for machine in self.machines:
                if machine.shell:
                    print(machine.shell.type(
                        "journalctl -n 25 -u 'postbag*' -u firmware -u app"
                        " -u mosquitto -u traffic")[1])
            raise

    def use_released_gateways(self):
        self.source = git_history.checkout(git_history.LAST)
        self.build = git_history.built(git_history.LAST)

    def released_installer(self, version=git_history.LAST):
        """Copies a release to the server, and returns its INSTALL."""
        git_history.extract(
            version, self.server.root / f"root/{version}/port", "port")
        return INSTALL.replace(machines.SOURCE, f"/root/{version}")

    def install_postbag(self, root):
        host(os.environ["CMAKE"], "--install", self.build,
             "--prefix", root / "usr/local")
        host("install", "-Dm644", f"{self.build}/postbag-relay@.service",
             "-t", root / "usr/local/lib/systemd/system")

    def install_client(self, root):
        host("install", "-Dt", root / "opt/app",
             f"{self.source}/port/python/postbag.py")

    def install_starter(self, root, source):
        """Builds the starter of `source` against the Postbag in `root`.
        Returns the command that enables its service."""
        page = f"{source}/{STARTER}"
        install, enable = pages.only_block(
            page, "## Install the service", "sh").splitlines()
        pc = Reader(tempfile.mkdtemp(dir=self.folder), harness.POSTBAG,
                    {machines.SOURCE: str(source)},
                    {"CMAKE_PREFIX_PATH": f"{root}/usr/local",
                     "DESTDIR": str(root)})
        try:
            pc.commands(pages.only_block(
                page, "## Copy, build and test", "sh") + install)
        finally:
            pc.close()
        return enable

    def image_steps(self):
        """Returns the steps for every image, and those for the services."""
        return pages.section(
            pages.read(f"{self.source}/docs/guides/fleet.md"),
            "## One image for a fleet").split("### The services")

    def image(self, name):
        gateway = self.machine(name)
        host("systemctl", "--quiet", "--root", gateway.root, "mask",
             "postgresql", "mosquitto", "nginx")
        self.install_postbag(gateway.root)
        gateway.take(self.server, "etc/postbag-ca/ca.pem")
        gateway.boot()
        gateway.shell.follow(self.image_steps()[0])
        configure(gateway, TIMERS)
        return gateway

    def python_image(self):
        gateway = self.image("gw1")
        program = pages.only_block(f"{self.source}/docs/guides/python.md",
                                   "## Send a message", "py")
        self.install_client(gateway.root)
        gateway.shell.save("/opt/app/app.py",
                           program.replace('"relay.ini"', ""))
        gateway.shell.follow(self.image_steps()[1])
        # As containers.md says, this gives it the relay's boot id.
        gateway.shell.run(r"printf '[Service]\nProtectProc=invisible\n'"
                          " >>/etc/systemd/system/app.service")
        return gateway

    def starter_image(self):
        gateway = self.image("gw2")
        gateway.shell.run(self.install_starter(gateway.root, self.source))
        return gateway

    def provision(self, gateway, name, page_bytes):
        for end in "pem", "key":
            shutil.move(self.server.root / f"root/{name}.{end}",
                        gateway.root / "root")
        gateway.shell.commands(PROVISION.replace("gw1", name))
        gateway.reboot()
        self.assert_started_at_once(gateway)
        self.server.shell.commands(ASK.replace("gw1", name))
        self.assertEqual(query(gateway, "PRAGMA page_size"), str(page_bytes))
        gateway.shell.run(f"runuser -u nobody -- test ! -r {DB}"
                          " -a ! -r /etc/postbag/device.key")
        gateway.shell.until("postbag check", "OK")

    def assert_started_at_once(self, machine):
        self.assertEqual(re.findall(
            r"(?:postbag\S+|firmware|app|mosquitto)\.service: Failed with.*",
            machine.shell.output("journalctl -b -o cat _PID=1")), [])

    def assert_refused(self, command, *phrases):
        code, said = self.server.shell.type(command)
        self.assertNotEqual(code, 0, said)
        for phrase in phrases:
            self.assertIn(phrase, said)
        self.assertNotIn("Installed", said)
        return said

    def stored(self):
        return list(map(uuid.UUID, self.sql(
            "SELECT id FROM postbag_message").split()))

    def wait_for_receipts(self, gateway):
        gateway.shell.until(
            "postbag status -o json | grep -oE"
            " '\"(pending|unconfirmed)\": ?[0-9]+' | tr -dc 0-9 | tr -s 0",
            "0")

    def assert_all_arrive_once(self):
        """Also waits for the receipts, after which only `recover` resends."""
        for gateway in self.python, self.starter:
            self.put |= set(map(uuid.UUID, query(
                gateway, "SELECT hex(id) FROM outbox"
                " WHERE topic GLOB '*/data/*' OR topic GLOB '*/evt/*'"
            ).split()))
            self.wait_for_receipts(gateway)
        stored = self.stored()
        self.assertEqual(self.put - set(stored), set())
        self.assertEqual(len(stored), len(set(stored)))

    def dose(self, litres, flags="--timeout 120"):
        self.server.shell.run("postbag-backend send gw1 dose"
                              f""" -m '{{"litres":{litres}}}' {flags}""")

    def assert_doses(self, litres):
        self.assertEqual(query(
            self.python, "SELECT group_concat(litres) FROM dose"), litres)


class Fleet(Case):
    def install_the_server(self):
        shell = self.server.shell
        self.assert_refused(INSTALL + ":8883", "usage")
        shell.save("/etc/mosquitto/conf.d/own.conf",
                   "listener 8883\nrequire_certificate true\n")
        self.assert_refused(INSTALL, "copy your CA")
        shell.run("rm /etc/mosquitto/conf.d/own.conf")
        shell.run("test ! -e /bin/kill")
        shell.follow(SERVER)
        shell.run("openssl x509 -in /etc/postbag-ca/ca.pem"
                  f" -checkend {40 * YEAR_S}")
        shell.run("openssl verify -crl_check -CRLfile /etc/mosquitto/crl.pem"
                  f" -attime {int(time.time()) + 20 * YEAR_S} -CAfile"
                  " /etc/postbag-ca/ca.pem /etc/postbag-ca/issued/*/*")
        self.assertEqual(shell.output(
            "find /etc/postbag* /etc/mosquitto -name '*.key' -perm /o=r"), "")
        shell.until("systemctl show -p LimitNOFILE mosquitto", "100000")

    def add_the_gateways(self):
        self.server.shell.run("openssl req -new -newkey rsa:2048 -nodes -subj"
                              " /CN=backend -keyout gw2.key -out gw2.csr")
        self.server.shell.commands(ISSUE + SIGN)
        self.assert_refused(ISSUE, "already in this folder")
        self.assert_refused("postbag-ca issue a/b", "a name has")
        self.assert_refused("postbag-ca issue " + "a" * 65, "at most 64")
        self.starter = self.starter_image()
        self.provision(self.starter, "gw2", 1024)
        self.python = self.python_image()
        self.provision(self.python, "gw1", 1024)
        self.python.shell.run("systemctl reload postbag-relay@gateway")

    def revoke_ten_in_a_loop(self):
        shell = self.server.shell
        # With this, a slow machine reaches systemd's limit on starts too.
        shell.save("/etc/systemd/system/mosquitto.service.d/limit.conf",
                   "[Unit]\nStartLimitIntervalSec=1h\n")
        shell.run("systemctl daemon-reload")
        shell.run("seq -f old%g 10 | xargs -n1 postbag-ca issue")
        shell.run("seq -f old%g 10 | xargs -n1 postbag-ca revoke")
        shell.run("systemctl is-active mosquitto")
        self.assertEqual(shell.output(
            "openssl crl -in /etc/mosquitto/crl.pem -noout -text"
            " | grep -c Serial"), "10")

    def let_the_service_and_staff_in(self):
        server, service = self.server.shell, self.python.shell
        server.follow(pages.section(PAGE, "## Your service"))
        self.python.take(self.server, "root/shop.password")
        service.save("shop.py",
                     pages.read("boards/host/examples/backend/shop.py"))
        again = "/usr/bin/python3 shop.py gw1 order-17"
        service.until(f"PGPASSWORD=$(cat shop.password) {again}", "answered")
        service.until(f"PGPASSWORD=x {again}", "authentication failed")
        service.until(f"PGPASSWORD=$(cat shop.password) {again}",
                      """answered b'{"dosed":5}' (True""")
        self.assert_doses("5")
        server.until("postbag-backend settings", "gw1 interval_s 60")
        # The Python guide's program has no settings.
        server.run("postbag-backend unset gw1 interval_s")
        self.assert_grants()

        server.run("postbag-ca issue fleet.example.com && for end in pem key;"
                   " do mv fleet.*.$end /etc/nginx/fleet.$end; done")
        server.follow(pages.section(PAGE, "## Your staff"))
        right = server.output("cat staff.password")
        for path in "/", "/gateway?name=gw1", "/metrics":
            for password, status in ("wrong", "401"), (right, "200"):
                service.until(
                    "curl -so /dev/null -w '%{http_code}' --cacert ca.pem -u"
                    f" staff:{password} https://fleet.example.com{path}",
                    status)

    def assert_grants(self):
        self.server.shell.run(
            "runuser -u postgres -- psql fleet -c 'BEGIN; SET ROLE shop;"
            " TABLE postbag_setting_state;"
            " UPDATE postbag_command SET expires_ms = 0;"
            " DELETE FROM postbag_command WHERE sends = 0;"
            " DELETE FROM postbag_message RETURNING *; ROLLBACK'")

    def upgrade_the_server(self):
        shell = self.server.shell
        shell.run("echo '# mine' | tee -a /etc/postbag-backend/main.env"
                  " /etc/mosquitto/conf.d/postbag.conf")
        files = "tar -cP /etc/postbag* /etc/mosquitto | sha256sum"
        worker = "systemctl show -p MainPID postbag-backend@main"
        old_files, old_worker = shell.output(files), shell.output(worker)
        self.assertNotIn("not valid for", shell.output(INSTALL))
        self.assert_refused(INSTALL.replace("broker.", "other."),
                            "not valid for other.example.com")
        self.assertEqual(shell.output(files), old_files)
        self.assertNotEqual(shell.output(worker), old_worker)
        self.assert_all_arrive_once()

    def back_up_and_reboot(self):
        """The timer's stamp makes it catch up on a missed day."""
        shell = self.server.shell
        shell.run("mv /etc/postbag-ca/ca.key . &&"
                  " ln -s /root/ca.key /etc/postbag-ca")
        shell.run("systemctl is-enabled postbag-backup.timer && systemctl stop"
                  f" postbag-backup.timer postbag-backup && rm -rf {BACKUPS}"
                  " && touch -d '2 days ago'"
                  " /var/lib/systemd/timers/stamp-postbag-backup.timer &&"
                  " systemctl start postbag-backup.timer")
        shell.until(f"ls {BACKUPS}/*Z", "fleet.dump server.tar")
        self.date = shell.output(f"ls {BACKUPS}").split()[0]
        self.python.crash()
        self.dose(6, flags="")
        self.server.reboot()
        self.starter.reboot()
        self.python.boot()
        self.dose(7)
        self.server.shell.run("postbag-backend send gw2 valve --timeout 120"
                              """ -m '{"open":false}'""")
        for machine in self.server, self.starter, self.python:
            self.assert_started_at_once(machine)
        self.assert_all_arrive_once()

    def restore_a_truncated_dump(self):
        shell = self.server.shell
        shell.run(f"cp -r {BACKUPS}/{self.date} cut &&"
                  " truncate -s -900 cut/fleet.dump")
        # PostgreSQL's words for the cause depend on where the cut falls.
        self.assert_refused("postbag-restore cut", "pg_restore: error: could",
                            "cannot load /root/cut/fleet.dump")
        self.assertLessEqual(self.put, set(self.stored()))
        self.assertEqual(shell.output(WORKER), "active")

    def restore_on_the_same_server(self):
        shell = self.server.shell
        shell.run("postbag-ca issue late && postbag-ca revoke late")
        files = "tar -cP /etc/postbag* /etc/mosquitto | sha256sum"
        old_files, stored = shell.output(files), self.stored()
        said = shell.output(RESTORE.replace("DATE", self.date))
        self.assertEqual(shell.output(files), old_files)
        self.assertGreaterEqual(int(self.sql(
            "SELECT count(*) FROM postbag_message",
            re.search(r"fleet_until_\w+", said)[0])), len(stored))
        self.recover()

    def restore_on_a_new_server(self):
        old = self.server
        old.crash()
        self.server = self.machine("server")
        shutil.copytree(f"{old.root}{BACKUPS}/{self.date}",
                        self.server.root / "root/backup")
        key = (old.root / "root/ca.key").read_text()
        old.remove()
        self.server.boot()
        shell = self.server.shell
        self.assertIn("Repeat each revocation", shell.output(NEW_SERVER))
        shell.until("systemctl show -p LimitNOFILE mosquitto", "100000")
        self.recover()
        shell.run("systemctl is-active postbag-backup.timer")
        self.assert_refused("postbag-replace gw1", "needs the CA's key")
        shell.save("ca.key", key)

    def recover(self):
        self.assertEqual(self.server.shell.output(WORKER), "inactive")
        self.assertGreaterEqual(len(self.put - set(self.stored())), 3)
        self.server.shell.commands(RECOVER)
        self.assertLessEqual(self.put, set(self.stored()))
        self.assert_all_arrive_once()
        self.assert_doses("5,6,7")
        self.assert_grants()

    def assert_locked_out(self, gateway, name):
        self.server.take(gateway, "etc/postbag/device.pem",
                         "etc/postbag/device.key")
        since = self.server.shell.output("date +@%s.%6N")
        self.assert_refused(
            "mosquitto_pub -h broker.example.com -p 8883 -q 1 -n --cafile"
            " /etc/postbag-ca/ca.pem --cert device.pem --key device.key"
            f" -t gw/{name}/x", "Error")
        self.server.shell.until(f"{BROKER_LOG} --since {since}",
                                "certificate verify failed")

    def replace_a_board(self):
        shell = self.server.shell
        self.assert_refused("postbag-replace gw9", "has no certificate")
        self.assert_refused("postbag-replace backend", "not a gateway")
        # The first command waits at the broker, and the second behind it.
        self.python.shell.run("systemctl kill -s STOP postbag-relay@gateway")
        self.dose(8, flags="")
        self.dose(9, flags="")
        shell.until("systemctl kill -s USR1 mosquitto; grep -ao 'litres.:8'"
                    " /var/lib/mosquitto/mosquitto.db", "litres")
        self.python.crash()
        self.assertRegex(shell.output(REPLACE), r"(?s)may have run.*dose")
        self.assert_refused(REPLACE, "already in this folder")
        # A crash of the broker must not bring the old session back.
        shell.run("systemctl kill -s KILL mosquitto;"
                  " systemctl restart mosquitto")
        self.assert_locked_out(self.python, "gw1")
        self.python.remove()

        self.python = self.python_image()
        configure(self.python, pages.read("boards/raspberrypi/board.conf"))
        configure(self.python, TIMERS)
        drop_in = "boards/raspberrypi/service.conf"
        host("install", "-Dm644", Path(pages.ROOT, drop_in), self.python.root
             / re.search(r"A drop-in: /(\S+)", pages.read(drop_in))[1])
        self.provision(self.python, "gw1", 4096)
        self.dose(10)
        self.assert_doses("10")

    def retire_a_board(self):
        self.server.shell.commands(RETIRE)
        self.assert_locked_out(self.starter, "gw2")
        # The back end has forgotten this name, and its certificate is revoked.
        self.server.shell.run("postbag-replace gw2 && test -s gw2.key")

    def start_the_starter_in_each_folder(self):
        for check in starter_service.CHECKS:
            check(self.starter.shell)

    def test_path_from_the_starter_to_a_fleet(self):
        with self.journals_on_failure():
            for step in (self.install_the_server, self.add_the_gateways,
                         self.let_the_service_and_staff_in,
                         self.revoke_ten_in_a_loop,
                         self.upgrade_the_server, self.back_up_and_reboot,
                         self.restore_a_truncated_dump,
                         self.restore_on_the_same_server,
                         self.restore_on_a_new_server, self.replace_a_board,
                         self.retire_a_board,
                         self.start_the_starter_in_each_folder):
                print(time.strftime("%T"), step.__name__, flush=True)
                step()


class Upgrade(Case):
    """Older releases only write the data that today's server must open."""

    def setUp(self):
        super().setUp()
        self.use_released_gateways()

    def test_server_and_backup_of_release_0_8(self):
        old = self.server.root / "root/old"
        for part in "port", "docs/guides":
            git_history.extract("0.8.0", old / part, part)
        guide = (old / "docs/guides/fleet.md").read_text().replace(
            machines.SOURCE, "/root/old")
        shell = self.server.shell
        shell.follow(pages.section(guide, "## The server"))
        shell.commands(ISSUE)
        self.python = self.python_image()
        self.provision(self.python, "gw1", 1024)
        self.dose(1)
        # Nothing in a fresh dump without a worker shows that it is a copy.
        shell.run("systemctl stop postbag-backend@main")
        shell.commands(pages.blocks(
            pages.section(guide, "## Back up and restore"), "sh")[0])
        shell.run("systemctl start postbag-backend@main")
        self.dose(2)

        shell.run("rm /etc/postbag-ca/ca.key")
        state = ("tar -cP /etc/postbag* /etc/mosquitto | sha256sum;"
                 " systemctl show -p MainPID mosquitto")
        old_state = shell.output(state)
        old_breaks = self.breaks()
        self.assertIn("postbag-backup.timer", shell.output(INSTALL))
        self.dose(3)
        self.assert_doses("1,2,3")
        self.assertEqual(shell.output(state), old_state)
        self.assertLessEqual(self.breaks(), old_breaks)
        shell.commands(ASK + BACK_UP)

        stored = set(self.stored())
        shell.run("postbag-restore .")
        old_breaks = self.breaks()
        shell.run("systemctl start postbag-backend@main")
        rig.wait_for(lambda: self.breaks() - old_breaks, "a break", 180)
        shell.commands(RECOVER.replace("2 done", "1 done"))
        self.assertLessEqual(stored, set(self.stored()))

    def test_server_and_backup_of_release_0_9(self):
        recover = RECOVER.replace("2 done", "1 done")
        shell = self.server.shell
        shell.follow(SERVER.replace(INSTALL, self.released_installer("0.9.1")))
        shell.commands(ISSUE)
        self.python = self.python_image()
        self.provision(self.python, "gw1", 1024)
        self.dose(1)
        shell.run(f"postbag-backup && mv $(ls -d {BACKUPS}/*Z | tail -1)"
                  " backup")

        state = ("tar -cP /etc/postbag* /etc/mosquitto /etc/hosts | sha256sum;"
                 " systemctl show -p MainPID mosquitto;"
                 " systemctl is-active postbag-backup.timer")
        old_state, old_breaks = shell.output(state), self.breaks()
        self.assertIn("Installed, and restarted", shell.output(INSTALL))
        shell.run(f"diff -r -x __pycache__ {machines.SOURCE}/port/backend/"
                  "postbag_backend /opt/postbag-*/lib/*/*/postbag_backend")
        self.dose(2)
        self.assertLessEqual(self.breaks(), old_breaks)
        shell.commands(ASK + BACK_UP)
        self.fall_back_after_a_kill()
        self.assertLessEqual(self.breaks(), old_breaks)
        shell.run(INSTALL)

        stored = set(self.stored())
        shell.run("postbag-restore backup")
        self.assertLess(set(self.stored()), stored)
        self.assertEqual(shell.output(state), old_state)
        shell.commands(recover)
        self.assertLessEqual(stored, set(self.stored()))

        shutil.copytree(self.server.root / "root", self.path("home"))
        self.server.remove()
        self.server = self.machine("server")
        host("cp", "-aT", self.path("home"), self.server.root / "root")
        self.server.boot()
        self.server.shell.commands(NEW_SERVER + recover)
        self.assertLessEqual(stored, set(self.stored()))

        install_old = self.released_installer()
        self.server.shell.run(f"postbag-backup && {install_old} &&"
                              f" postbag-restore $(ls -d {BACKUPS}/*Z | sed q)"
                              " && systemctl start postbag-backend@main")
        self.dose(3)
        self.assert_doses("1,2,3")

    def fall_back_after_a_kill(self):
        """The worker is killed while its socket holds unread messages."""
        shell, worker = self.server.shell, "postbag-backend@main"
        put = ("seq 20 | xargs -n1 runuser -u firmware --"
               f" postbag put {DB} gw/gw1/data/kill -m")
        self.python.shell.run(put)
        shell.run(f"systemctl kill -s STOP {worker}")
        self.python.shell.run(put)
        shell.run(f"systemctl kill -s KILL {worker}; systemctl stop {worker}")
        shell.run(f"{self.released_installer()} && systemctl start {worker}")
        self.assertIn(git_history.LAST,
                      shell.output("postbag-backend --version"))
        self.wait_for_receipts(self.python)
        self.assertEqual(self.sql(
            "SELECT count(*), count(DISTINCT id) FROM postbag_message"
            " WHERE topic LIKE '%/kill'"), "40|40")

    def breaks(self):
        return set(self.sql("TABLE postbag_break").splitlines())


def main():
    rig.need("debootstrap", "systemd-nspawn", "ip", "pgrep")
    if os.geteuid() != 0:
        print("skipped: only root can boot the machines")
        sys.exit(77)
    machines.isolate([*PACKAGES, "libpaho-mqtt1.3", "sqlite3", "nginx", "curl",
                      "rsync", "openssh-client", "dropbear", "logrotate"])
    unittest.main(verbosity=2)


if __name__ == "__main__":
    main()
