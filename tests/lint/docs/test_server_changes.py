# SPDX-License-Identifier: MIT
# The first test with this lock installs the Debian that all of them use.
# ctest if: POSTBAG_WITH_TLS
# ctest: prove NAME=docs_follow_server_changes TIMEOUT=1800 SKIP_RETURN_CODE=77
#   RESOURCE_LOCK=machines COST=1000
"""A running server gets a clone, a spare, a monitor and ordinary changes,
under a real systemd."""
import re
import shutil

import git_history
import pages
import rig
import test_fleet_guide as guide
import test_server_faults as faults
from test_fleet_guide import BACKUPS, BROKER_LOG, INSTALL, NEW_SERVER
from test_server_faults import BACK_UP, NEW, OPTIONS

SECOND_WORKER = pages.section(pages.read("docs/backend/operations.md"),
                              "### A second worker")
USE_LOCALHOST = pages.only_block(
    "docs/upgrading.md", "### Let the workers use localhost", "sh")
ALLOW_LIVE = pages.only_block(
    "docs/upgrading.md", "### Allow live values", "sh")
BROKER = "mqtts://broker.example.com:8883"
READY = "curl -s -w ' %{http_code}' localhost:8080/ready"
READINGS = "SELECT count(*) FROM postbag_message WHERE topic LIKE '%/level'"


def start_command(said):
    return re.search("systemctl enable --now .*", said)[0]


def units(said):
    return set(start_command(said).replace(".service", "").split()[3:])


class Case(faults.Case):
    def install(self):
        self.shell.run(INSTALL)

    def setUp(self):
        super().setUp()
        self.readings = 0
        self.install()
        self.shell.run("systemctl enable --now postbag-backend@main")
        self.shell.until(READY, "200")
        self.options = self.shell.output(f"cat {OPTIONS}")

    def set_options(self, *lines):
        self.shell.save(OPTIONS, "\n".join([self.options, *lines, ""]))

    def add_gateway(self):
        self.shell.commands(guide.ISSUE)
        self.python = self.python_image()
        self.provision(self.python, "gw1", 1024)

    def put_readings(self):
        """Returns when some back end has given receipts for all of them."""
        self.readings += 20
        self.python.shell.run(
            "seq 20 | xargs -n1 runuser -u firmware --"
            f" postbag put {guide.DB} gw/gw1/data/level -m")
        self.wait_for_receipts(self.python)

    def wait_for_readings(self, count):
        rig.wait_for(lambda: int(self.sql(READINGS)) == count,
                     f"{count} readings", 180)

    def boot_spare(self):
        self.shell.run(BACK_UP)
        spare = self.machine("spare")
        shutil.copytree(self.server.root / "root/backup",
                        spare.root / "root/backup")
        spare.boot()
        return spare

    def assert_live_server_gets_readings(self):
        for _ in range(3):
            self.put_readings()
        self.assertEqual(int(self.sql(READINGS)), self.readings)
        self.assert_worker_is_undisturbed()

    def assert_worker_is_undisturbed(self):
        self.assertNotIn("already connected", self.shell.output(
            f"{BROKER_LOG} | cat - /var/log/mosquitto/*.log | grep backend"))

    def assert_clone_takes_nothing(self):
        """The clone's disk is a copy after a crash, as a snapshot is."""
        self.server.crash()
        clone = self.machine("spare", self.server)
        self.server.boot()
        self.shell = self.server.shell
        self.shell.until(READY, "200")
        clone.boot()
        clone.shell.until(READY, "200")
        self.assert_live_server_gets_readings()
        clone.remove()

    def assert_renewal_keeps_the_worker(self):
        self.shell.run("postbag-ca issue broker.example.com &&"
                       " cp broker.example.com.* /etc/mosquitto/certs &&"
                       " rm broker.example.com.* && systemctl restart"
                       " mosquitto postbag-backend@main")
        self.shell.until(READY, "200")
        self.put_readings()

    def assert_live_values_reach_only_their_reader(self):
        issue, watch = pages.only_block(
            "docs/guides/fleet.md", "## Live values", "sh"
        ).replace("\\\n", "").splitlines()
        self.shell.run(f"{issue} && postbag-ca issue gw7")
        self.shell.run(f"systemd-run -u watch -d sh -c \"{watch} >seen\"")
        self.shell.until(
            "for name in gw1 gw7; do mosquitto_pub -h broker.example.com"
            " -p 8883 --cafile /etc/postbag-ca/ca.pem --cert gw7.pem --key"
            " gw7.key -q 0 -t live/$name/level -m 21; done;"
            " grep -c 'live/gw7/level 21' seen | sed '/^[01]$/!c twice'",
            "twice")
        self.assertNotIn("gw1", self.shell.output("cat seen"))
        self.assert_live_server_gets_readings()
        self.assertEqual(self.sql(
            "SELECT topic FROM postbag_message WHERE topic LIKE 'live/%' UNION"
            " SELECT name FROM postbag_gateway WHERE name = 'gw7'"), "")


class NewServer(Case):
    def test_clone_rehearsal_renewal_and_live_values(self):
        self.add_gateway()
        self.assert_clone_takes_nothing()
        self.assert_live_values_reach_only_their_reader()
        self.assert_renewal_keeps_the_worker()

        spare = self.boot_spare()
        self.assertIn("REHEARSAL", spare.shell.output(NEW_SERVER))
        spare.shell.run("systemctl start postbag-backend@main")
        spare.shell.until(READY, "200")
        self.assert_live_server_gets_readings()


class ServerOfRelease091(Case):
    """The server has kept its first configuration up to the last release."""

    def install(self):
        self.shell.run(self.released_installer("0.9.1"))
        self.shell.run(self.released_installer())

    def test_upgrade_switch_and_fall_back(self):
        self.add_gateway()
        self.shell.follow(SECOND_WORKER)
        self.shell.run(BACK_UP)
        state = ("tar -cP /etc/postbag* /etc/mosquitto /etc/hosts | sha256sum;"
                 " systemctl show -p MainPID mosquitto")
        old_state = self.shell.output(state)
        self.assertIn("Installed, and restarted", self.shell.output(INSTALL))
        self.assertEqual(self.shell.output(state), old_state)
        self.assert_live_server_gets_readings()

        options = "cat /etc/postbag-backend/*.env"
        old_options = self.shell.output(options)
        self.shell.commands(USE_LOCALHOST)
        self.assertEqual(self.shell.output(options), old_options.replace(
            "broker.example.com", "localhost"))
        self.shell.commands(ALLOW_LIVE)
        self.assert_live_values_reach_only_their_reader()
        self.assert_clone_takes_nothing()

        self.shell.run("postbag-restore backup")
        self.shell.commands(guide.RECOVER.replace("2 done", "1 done"))
        self.wait_for_readings(self.readings)

        self.shell.run(self.released_installer())
        self.assertIn(git_history.LAST,
                      self.shell.output("postbag-backend --version"))
        self.assert_renewal_keeps_the_worker()
        self.assertEqual(int(self.sql(READINGS)), self.readings)


class StoppedWorker(Case):
    """After a reload, mosquitto drops the messages for an absent client."""
    # This fails if it tries a reload, since the machines lack /bin/kill.
    ROTATE = "logrotate --force /etc/logrotate.d/mosquitto"

    def install(self):
        """The broker's earlier log is large enough to be rotated."""
        self.shell.run("seq 30000 >>/var/log/mosquitto/mosquitto.log")
        self.assertNotIn("log_dest", self.shell.output(INSTALL))

    def assert_loses_nothing(self, *changes):
        self.add_gateway()
        gateway = self.python.shell
        gateway.run("sed -i 's/^receipt_topic .*/receipt_topic = none/'"
                    " /etc/postbag/gateway.ini"
                    " && systemctl restart postbag-relay@gateway")
        self.shell.run("systemctl stop postbag-backend@main")
        for change in changes:
            self.shell.commands(change)
            self.put_readings()
        self.assertEqual(self.sql(READINGS), "0")
        self.shell.run("systemctl start postbag-backend@main")
        self.wait_for_readings(20 * len(changes))

    def test_changes_of_the_manual_and_log_rotation_lose_nothing(self):
        self.assert_loses_nothing(
            self.ROTATE, *re.findall("`(systemctl.*mosquitto)`", guide.PAGE),
            USE_LOCALHOST, ALLOW_LIVE)


class StoppedWorkerOfRelease0100(StoppedWorker):
    def install(self):
        self.shell.run(self.released_installer("0.10.0"))

    def test_changes_of_the_manual_and_log_rotation_lose_nothing(self):
        step = pages.only_block("docs/upgrading.md",
                                "### Let the broker log to the journal", "sh")
        self.assertEqual(re.findall(r"(?m)^    (\w.*)", self.shell.output(
            INSTALL)), step.splitlines())
        self.assert_loses_nothing(step, self.ROTATE)
        self.assertNotIn("log_dest", self.shell.output(INSTALL))
        self.shell.until(BROKER_LOG, "backend")


class Spare(Case):
    """The worker uses the broker's public name, as on an older server."""

    def install(self):
        self.shell.run(
            f"{INSTALL} && sed -i s/localhost/broker.example.com/ {OPTIONS}")

    def assert_warns_first(self, said, broker):
        self.assertRegex(
            said.partition("systemctl")[0],
            "(?s)REHEARSAL.*no worker, pusher or backup timer.*" + broker)

    def test_live_server_gets_every_reading(self):
        self.add_gateway()
        self.put_readings()
        spare = self.boot_spare()
        restore, status, count = guide.REHEARSE.splitlines()
        said = spare.shell.output(restore)
        spare.shell.commands(status)
        spare.shell.until("postbag-backend status", "is dead")
        spare.shell.until(count, f"{len(self.stored())} |")
        self.assertNotIn("Permission denied", spare.shell.output(count))
        with self.subTest("the warning"):
            self.assert_warns_first(said, BROKER)
            self.assertRegex(said, "broker.example.com.*/etc/hosts")
        spare.reboot()
        with self.subTest("nothing starts"):
            self.assertEqual(spare.shell.output(
                "systemctl list-units --no-legend 'postbag*'"), "")

        with self.subTest("its worker is started despite the warning"):
            spare.shell.run("systemctl enable --now postbag-backend@main")
            spare.shell.until(READY, "200")
            self.assert_live_server_gets_readings()
        with self.subTest("a server with a worker makes backups"):
            spare.shell.run("systemctl is-active postbag-backup.timer")
        with self.subTest("the next rehearsal"):
            said = spare.shell.output(restore)
            self.assert_warns_first(said, BROKER)
            self.assertIn("systemctl disable postbag-backend@main", said)

        # As cloud-init may, this undoes the change to /etc/hosts.
        spare.shell.save("/etc/hosts", guide.HOSTS + "\n")
        self.shell.run("systemctl stop postbag-backend@main")
        spare.shell.run("systemctl restart postbag-backend@main")
        spare.shell.until(READY, "200")  # Its trial has found no rival.
        self.put_readings()
        spare.crash()
        self.shell.run("systemctl start postbag-backend@main")
        self.put_readings()
        self.assertLess(int(self.sql(READINGS)), self.readings)
        self.shell.commands(guide.RESEND)
        self.wait_for_readings(self.readings)

    def test_only_names_of_the_local_broker_are_pointed_at_the_spare(self):
        brokers = ("mqtts://db.example.com,mqtts://192.0.2.1,"
                   f"mqtts://broker.example.com:8884,{BROKER},"
                   "wss://Broker.example.com,mqtts://db.example.com:8884")
        self.set_options(f"POSTBAG_BACKEND_BROKER={brokers}")
        spare = self.boot_spare()
        shell, hosts = spare.shell, spare.root / "etc/hosts"
        kept = "# broker.example.com\n\n127.0.0.1\tlocalhost spare-1\n"
        before = (f"{kept}2001:db8::1\tBroker.example.com # live\n"
                  "192.0.2.1 db.example.com broker.example.com")
        after = f"{kept}192.0.2.1 db.example.com \n" \
            "127.0.0.1 broker.example.com\n"
        for name, text in ("new", before), ("used", after), ("undone", before):
            with self.subTest(name):
                hosts.write_text(text)
                said = shell.output(NEW_SERVER)
                self.assert_warns_first(said, brokers)
                self.assertCountEqual(
                    re.findall(r"(?m)^(?:Left|Pointed) \S+", said),
                    ["Left db.example.com", "Left 192.0.2.1",
                     "Pointed broker.example.com"])
                self.assertEqual(hosts.read_text(), after)
                self.assertEqual(shell.output(
                    "runuser -u postbag-backend -- getent ahosts"
                    " broker.example.com | cut -d' ' -f1 | uniq"), "127.0.0.1")

        hosts.write_text(before)
        shell.run("mount --bind -o ro /etc/hosts /etc/hosts")
        with self.subTest("a file that cannot be written"):
            self.assertIn("Left broker.example.com", shell.output(NEW_SERVER))
        with self.subTest("an upgrade of the spare"):
            self.assertRegex(shell.output(INSTALL), "(?s)start nothing.*--now")
        with self.subTest("a replacement on the spare"):
            shell.run("postbag-ca issue gw1 && rm gw1.*; postbag-replace gw1")
            self.shell.run(f"! {BROKER_LOG} | grep gw1")
        with self.subTest("a server whose broker is on another machine"):
            self.shell.run("systemctl stop postbag-backend@main")
            shell.run("systemctl enable postbag-backend@main && rm gw1.* &&"
                      f" echo POSTBAG_BACKEND_BROKER={BROKER} >>{OPTIONS} &&"
                      " postbag-replace gw1")
            self.shell.until(BROKER_LOG, "gw1")


class Steps(Case):
    def test_restore_prints_the_steps_that_apply(self):
        shell = self.shell
        shell.run("systemctl disable --now postbag-backend@main")
        plain = shell.output(f"{BACK_UP} && postbag-restore backup")
        self.assertEqual(units(plain), {"postbag-backend@main"})
        shell.run(start_command(plain))
        shell.run("rm -r backup && postbag-backend send gw1 dose -m 1")
        setting = "ALTER ROLE shop IN DATABASE fleet SET search_path TO 'own';"
        self.sql(f"CREATE ROLE shop; CREATE TABLE orders(); {setting}")
        for name, line in (("bill", "POSTBAG_BACKEND_HANDLER=bill:handle"),
                           ("push", "PUSH_URL=http://127.0.0.1:9")):
            shell.save(OPTIONS.replace("main", name),
                       f"{self.options}\n{line}\n")
        shell.run("systemctl enable postbag-backend@bill")
        new = self.boot_spare().shell.output(NEW_SERVER)
        same = shell.output("postbag-restore backup")

        for words, expected in (
                (["you replaced", "'retire'", "recover"], [True, True, True]),
                (["Cancel", "dose", "own tables", "ALTER DATABASE", setting],
                 [False, True, True]),
                (["REHEARSAL", "revoke", "old server",
                  "gateways connect to", "bill:handle"], [False, False, True]),
                (["away", "ca.key", "/etc/hosts"], [False, False, False])):
            for word in words:
                with self.subTest(word):
                    self.assertEqual(
                        [word in said for said in (plain, same, new)],
                        expected)
        workers = {"postbag-backend@main", "postbag-backend@bill"}
        self.assertEqual((units(same), units(new)), (workers, {
            *workers, "postbag-backend-push@push", "postbag-backup.timer"}))

        # The command is from the backup, so it may have been sent since.
        shell.run("postbag-backend forget gw1")
        self.assertEqual(self.sql("SELECT state FROM postbag_command"),
                         "unknown")


class Monitor(Case):
    """The spare keeps the copies, and its nginx is a mock of the monitor."""

    def set_up_vault(self):
        vault = self.machine("spare")
        vault.boot()
        self.shell.run("ssh-keygen -t ed25519 -N '' -f /root/.ssh/id_ed25519")
        vault.take(self.server, "root/.ssh/id_ed25519.pub")
        vault.shell.save("/etc/nginx/conf.d/monitor.conf", """server {
            listen 443 ssl;
            ssl_certificate /root/monitor.crt;
            ssl_certificate_key /root/monitor.key;
            return 200; }\n""")
        vault.shell.run(
            "useradd -m fleet && install -D -m 644 id_ed25519.pub"
            f" ~fleet/.ssh/authorized_keys && {NEW} -keyout monitor.key"
            " -subj /CN=monitor.example.com -out monitor.crt &&"
            " systemctl restart nginx")
        self.server.take(vault, "root/monitor.crt")
        self.shell.run(
            "cat monitor.crt >>/etc/ssl/certs/ca-certificates.crt && echo"
            " 192.0.2.2 vault.example.com monitor.example.com >>/etc/hosts &&"
            " ssh -o StrictHostKeyChecking=accept-new fleet@vault.example.com"
            " true")
        return vault.shell

    def test_monitor_is_called_only_after_a_backup_and_its_copy(self):
        shell, vault = self.shell, self.set_up_vault()
        calls = "grep -c /postbag-backup /var/log/nginx/access.log"
        start = "systemctl start postbag-backup"
        shell.follow(pages.section(guide.RESTORES, "## Back up"))
        vault.until(calls, "1")
        sums = shell.output(f"cd {BACKUPS} && sha256sum */* && cd")
        self.assertEqual(
            vault.output("cd ~fleet/postbag && sha256sum */*"), sums)
        self.assertEqual(vault.output("find . -perm /go=rwx"), "")

        vault.run("systemctl stop dropbear")
        self.assert_refused(start, "failed")
        vault.run("systemctl start dropbear")
        shell.run(f"mount -t tmpfs -o size=8k tmpfs {BACKUPS}")
        self.assert_refused(start, "failed")
        shell.until("journalctl -u postbag-backup", "no room")
        self.assertEqual(vault.output(calls), "1")

        # A server that has lost its backups must not delete their copies.
        shell.run(f"mount -o remount,size=9m {BACKUPS} && {start}")
        vault.until(calls, "2")
        self.assertIn(sums, vault.output("sha256sum */*"))


class Changes(Case):
    def test_second_worker_and_retention(self):
        shell = self.shell
        self.add_gateway()
        shell.follow(SECOND_WORKER)
        for port in "8080", "8081":
            shell.until(READY.replace("8080", port), "200")
        self.put_readings()
        self.assert_worker_is_undisturbed()
        self.assertRegex(shell.output(INSTALL), "restarted.*@main.*@second")
        self.assert_refused("postbag-replace backend2", "not a gateway")

        shell.run(f"{BACK_UP} && systemctl stop postbag-backend@main")
        self.put_readings()
        self.assertEqual(int(self.sql(READINGS)), 40)
        shell.commands("\n".join(re.findall(
            r"(?m)^    (\w.*)", shell.output("postbag-restore backup"))))
        self.assertEqual(int(self.sql(READINGS)), 40)
        self.dose(1)

        self.sql("UPDATE postbag_message SET received_ms = 1;"
                 " UPDATE postbag_command SET created_ms = 1, settled_ms = 1")
        self.put_readings()
        for line in re.findall(r"`(POSTBAG_BACKEND_KEEP.*?)`", guide.SERVER):
            shell.run(f"echo {line} >>{OPTIONS}")
        shell.run("systemctl restart postbag-backend@main")
        self.wait_for_readings(20)
        rig.wait_for(lambda: not self.sql("TABLE postbag_command"),
                     "the command's deletion", 180)

    def test_newer_python(self):
        """A renamed folder imitates the environment of an older Python."""
        shell = self.shell
        shell.run(f"{BACK_UP} && postbag-ca issue gw1 && rm gw1.*")
        self.assertNotIn("handlers", shell.output(INSTALL))
        for change in ("mv lib/python3.* lib/python3.9",
                       "ln -sf /usr/bin/python3.9 bin/python3"):
            shell.run(f"(cd /opt/postbag-backend && {change})")
            shell.type("systemctl restart postbag-backend@main")
            for command in "postbag-restore backup", "postbag-replace gw1":
                with self.subTest(change, command=command):
                    self.assert_refused(command, "install again")
            self.assertRegex(shell.output(INSTALL), "(?s)handlers.*restarted")
            shell.until(READY, "200")

    def test_spellings_of_the_local_database(self):
        url = "POSTBAG_BACKEND_DB=postgresql://"
        for lines in ("PGPORT=5432", 'PGPORT="5432"\r', "PGHOST=localhost",
                      "PGHOST=/run/postgresql/", "PGHOSTADDR=127.0.0.1",
                      f"{url}/fleet?port=5432&host=localhost",
                      f"{url}/fleet?host=/var/run/postgresql",
                      f"{url}%2Fvar%2Frun%2Fpostgresql/fleet",
                      f"{url}a:b%40c@[::1]:5432/fleet?sslmode=require",
                      f"{url}\nPGDATABASE=fleet", f"{url}?dbname=fleet",
                      f"{url}:5432/fleet\nPGPORT=5433"):
            with self.subTest(lines):
                self.set_options(lines)
                self.shell.run("postbag-backup")
        for lines in ("PGPORT=5433", "PGHOST=db.example.com", "PGHOST=/tmp",
                      "PGHOSTADDR=192.0.2.2", "PGSERVICE=own", f"{url}/other",
                      f"{url}/fleet?dbname=other", f"{url}/fleet?host=/tmp",
                      f"{url}localhost:5432,db.example.com/fleet",
                      f"{url}[::1],db.example.com/fleet",
                      f"{url}:5433/fleet\nPGPORT=5432",
                      "POSTBAG_BACKEND_DB=fleet\nPGDATABASE=fleet"):
            with self.subTest(lines):
                self.set_options(lines)
                self.assert_refused("postbag-backup", "names another")
        self.set_options("PGPORT=5432", "PGHOST=/var/run/postgresql")
        self.shell.run(f"rm -r {BACKUPS} && {BACK_UP} &&"
                       " postbag-restore backup")
        self.assert_works()

    def test_other_urls_of_the_broker(self):
        shell = self.shell
        shell.save("/etc/mosquitto/conf.d/worker.conf",
                   "listener 1883 127.0.0.1\n")
        shell.run("systemctl stop postbag-backend@main; postbag-ca issue gw1")
        down = "mqtts://db.example.com:8884"
        for urls in (f"{BROKER},{down}", f'"{down}, tls://broker.example.com"',
                     "mqtt://localhost:1883"):
            self.set_options(f"POSTBAG_BACKEND_BROKER={urls}")
            with self.subTest("install", urls=urls):
                self.assertNotIn("resolve", shell.output(INSTALL))
            with self.subTest("replace", urls=urls):
                shell.run("rm -f gw1.* && postbag-replace gw1")
                self.assert_refused("postbag-replace broker.example.com",
                                    "not a gateway")
        self.set_options(f"POSTBAG_BACKEND_BROKER={down}")
        self.assert_refused(INSTALL, f"cannot connect to {down}")


if __name__ == "__main__":
    guide.main()
