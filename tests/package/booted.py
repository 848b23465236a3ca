#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Tests the relay's systemd unit, in one boot of the emulated gateway.

    booted.py [TEST...]

The root file system is read-only, the CPU has 32 bits, and BusyBox provides
the commands `sh` and `kill`.
"""
import json
import shlex
import shutil
import subprocess
import sys
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
BOARD = ROOT / "boards/qemu"
WORK = ROOT / "build/qemu/booted"
sys.dont_write_bytecode = True
sys.path.insert(0, str(BOARD))
from backend import Backend  # noqa: E402
from guest import Guest, wait_for  # noqa: E402

STATE = "/var/lib/postbag"
USERS = ("firmware", "meter", "app")
RESET = """
systemctl stop 'postbag-relay@*'
systemctl reset-failed
umount /var/lib 2>/dev/null || true
rm -rf /run/postbag /run/systemd/system/postbag-* /data/* /etc/postbag/*
cat /etc/group.plain >/etc/group
"""


def make_image():
    """Builds the guest's disk images, with the extra user accounts in USERS.
    The groups go into /etc/group.plain, from which the tests reset
    /etc/group."""
    shutil.rmtree(WORK, ignore_errors=True)
    etc = WORK / "overlay/etc"
    etc.mkdir(parents=True)
    ids = {"root": 0, **{name: 900 + n for n, name in enumerate(USERS)}}
    (etc / "passwd").write_text("".join(
        f"{name}:x:{n}:{n}::/:/bin/sh\n" for name, n in ids.items()))
    (etc / "group.plain").write_text("".join(
        f"{name}:x:{n}:\n" for name, n in ids.items()))
    for command in (
            [BOARD / "compile", "armhf"],
            [BOARD / "make-image", "-o", etc.parent, "armhf", WORK],
            ["/sbin/mke2fs", "-q", "-t", "ext4", WORK / "data.img", "64M"]):
        subprocess.run(command, check=True)


def setUpModule():
    global backend, guest
    make_image()
    backend = unittest.enterModuleContext(Backend(WORK))
    guest = unittest.enterModuleContext(Guest(
        "armhf", WORK, disk=WORK / "data.img", console=WORK / "console.log",
        ports={1883: backend.plain_port}))
    guest.run("touch /run/group; mount -o bind /run/group /etc/group;"
              "mount -t tmpfs -o mode=755 none /etc/postbag")


def write(path, text):
    guest.run(f"mkdir -p {Path(path).parent};"
              f"printf %s {shlex.quote(text)} >{path}")


def run_as(user, script):
    return guest.run(f"su {user} -c {shlex.quote('set -e;' + script)}")


def make_var_writable():
    guest.run("mkdir /data/lib; mount -o bind /data/lib /var/lib")


def install_package(members=""):
    """Creates the group and the state folder, as a package's recipe does."""
    make_var_writable()
    guest.run(f"echo postbag:x:800:{members} >>/etc/group; mkdir {STATE};"
              f"chgrp postbag {STATE}; chmod 2775 {STATE}")


class Unit(unittest.TestCase):
    def setUp(self):
        guest.run(RESET)
        self.prefix = f"gw/{self._testMethodName}"
        self.puts = 0

    def configure(self, name, db, service="", more=""):
        write(f"/etc/postbag/{name}.ini",
              f"[postbag]\ndb = {db}\nstart_jitter_ms = 1\n"
              f"reply_topics = gw/#\n[mqtt]\nuri = tcp://broker:1883\n"
              f"client_id = {self._testMethodName}-{name}\n{more}")
        write(f"/run/systemd/system/postbag-relay@{name}.service.d/user.conf",
              f"[Service]\n{service}\n")
        guest.run("systemctl daemon-reload")

    def systemctl(self, verb, name):
        code, text = guest.attempt(f"systemctl {verb} postbag-relay@{name}")
        self.assertEqual(code, 0, code and text + self.journal(name))

    def journal(self, name):
        return guest.run(f"journalctl --sync; journalctl -n 15 -o cat"
                         f" -u postbag-relay@{name}")

    def start_in_data(self, more="", service=""):
        """Starts a relay with its database in /data. It first makes /var
        writable, so that a read-only /var cannot fail the test."""
        make_var_writable()
        guest.run("mkdir /data/gw; chown firmware: /data/gw")
        self.configure("a", "/data/gw/a.db", f"User=firmware\n{service}", more)
        self.systemctl("start", "a")

    def assert_relays(self, user, db):
        """Asserts that a message that `user` puts reaches the broker, and that
        `postbag status` shows this user that the link is up."""
        self.puts += 1
        topic = f"{self.prefix}/{self.puts}"
        run_as(user, f"postbag put {db} {topic} -m x")
        wait_for(topic, lambda: backend.received(topic), 120)
        wait_for(f"the live state of {db}", lambda: json.loads(run_as(
            user, f"postbag status {db} -o json"
        ))["destinations"][0]["link"] == "up", 60)

    def handle(self, script, service=""):
        """Sends a command that the shell `script` handles.  Returns
        "state|error|result" from the command's inbox row."""
        write("/data/handler", f"#!/bin/sh\nset -e\n{script}\n")
        guest.run("chmod 755 /data/handler")
        topic = f"{self.prefix}/cmd"
        self.start_in_data(f"[consumer c]\nfilter = {topic}\n"
                           "exec = /data/handler\nmax_attempts = 1\n", service)
        backend.wait_for_subscription(topic)
        backend.send_command(topic, "id", "payload")

        def outcome():
            return run_as("firmware", 'sqlite3 -cmd ".timeout 60000"'
                          ' /data/gw/a.db "SELECT state, error, result FROM'
                          ' inbox WHERE state != \'due\'"')
        wait_for("the command has ended", outcome)
        return outcome()

    def test_the_emulated_gateway_can_reach_only_the_brokers_port(self):
        """qemu normally lets the guest reach the host's loopback interface at
        10.0.2.2.  The qemu option restrict=on must block that address."""
        guest.run("nc -w 60 broker 1883 -e true")
        self.assertNotEqual(guest.attempt(
            f"nc -w 10 10.0.2.2 {backend.plain_port} -e true")[0], 0)

    def test_reload_works_with_the_kill_command_of_busybox(self):
        self.start_in_data()
        self.configure("a", "/data/gw/b.db", "User=firmware")
        self.systemctl("reload", "a")
        wait_for("the new file is in use",
                 lambda: "b.db-witness" in guest.run("ls /data/gw"))
        self.assert_relays("firmware", "/data/gw/b.db")

    def test_relay_keeps_running_if_a_reload_finds_an_invalid_config(self):
        self.start_in_data(service="SystemCallFilter=@setuid")
        guest.run("echo 'colour = red' >>/etc/postbag/a.ini")
        self.assertNotEqual(
            guest.attempt("systemctl reload postbag-relay@a")[0], 0)
        self.assertIn("colour", self.journal("a"))
        self.assert_relays("firmware", "/data/gw/a.db")

    def test_unit_pauses_between_restarts_after_many_failed_starts(self):
        self.configure("a", "/data/a.db", "RestartSec=0", "colour = red")
        # The unit counts failed starts in this file.  Set the count to ten,
        # because ten real starts would take too long.
        guest.run("echo 10 >/run/postbag-a.starts")
        self.assertNotEqual(
            guest.attempt("systemctl start postbag-relay@a")[0], 0)
        wait_for("the pause", lambda: guest.attempt("pidof sleep")[0] == 0)
        self.assertEqual(guest.run(
            "systemctl show --value -p NRestarts postbag-relay@a"), "2")
        self.configure("a", "/data/a.db")
        guest.run("timeout 120 systemctl restart postbag-relay@a;"
                  "test ! -e /run/postbag-a.starts")
        self.assert_relays("root", "/data/a.db")

    def test_handler_may_chown_a_file_to_its_own_user_but_not_to_root(self):
        self.assertEqual(self.handle(
            "cd /data/gw; touch f; chown firmware f\n"
            "chown root f || printf refused"), "done||refused")

    def test_handler_can_read_the_clock_state_but_cannot_set_the_clock(self):
        self.assertEqual(self.handle(
            "adjtimex >/dev/null\n"
            "adjtimex -q -f 1 || printf refused",
            "SystemCallFilter=@setuid"), "done||refused")

    def test_sigsys_in_a_handler_is_blamed_on_the_system_call_filter(self):
        self.assertRegex(
            self.handle("exec swapoff /data/none", "SystemCallFilter=@setuid"),
            r"^dead\|.*signal 31 \(SIGSYS.*SystemCallFilter")

    def test_relay_starts_on_a_read_only_root(self):
        guest.run("mkdir /data/gw; chown firmware: /data/gw")
        self.configure("a", "/data/gw/a.db", "User=firmware")
        self.systemctl("start", "a")
        self.assert_relays("firmware", "/data/gw/a.db")

    def assert_user_line_is_enough(self, user):
        self.configure("a", f"{STATE}/a.db",
                       "" if user == "root" else f"User={user}")
        self.systemctl("start", "a")
        self.assert_relays(user, f"{STATE}/a.db")

    def test_relay_runs_as_the_configured_user_with_no_package_installed(self):
        make_var_writable()
        self.assert_user_line_is_enough("firmware")

    def test_relay_runs_as_the_configured_user_if_a_package_is_installed(self):
        install_package()
        self.assert_user_line_is_enough("firmware")

    def test_relay_works_as_root_if_the_unit_names_no_user(self):
        install_package()
        self.assert_user_line_is_enough("root")

    def test_root_relay_does_not_change_the_owner_of_another_users_files(self):
        make_var_writable()
        guest.run(f"mkdir {STATE} /run/postbag;"
                  f"chown firmware: {STATE} /run/postbag")
        run_as("firmware", f"postbag init {STATE}/a.db")
        self.assert_user_line_is_enough("firmware")
        self.configure("b", "/data/b.db")
        self.systemctl("start", "b")
        self.assertEqual(
            guest.run(f"find {STATE} /run/postbag ! -user firmware"), "")
        self.assert_relays("firmware", f"{STATE}/a.db")

    def test_relay_that_ran_as_root_can_be_restarted_as_another_user(self):
        make_var_writable()
        self.configure("a", "/data/a.db")
        self.systemctl("start", "a")
        self.assert_relays("root", "/data/a.db")
        self.systemctl("stop", "a")
        guest.run("mkdir /data/gw; mv /data/a.db* /data/gw;"
                  "chown -R firmware: /data/gw")
        self.configure("a", "/data/gw/a.db", "User=firmware")
        self.systemctl("start", "a")
        self.assert_relays("firmware", "/data/gw/a.db")

    def test_relays_of_different_users_run_side_by_side(self):
        install_package()
        users = ("firmware", "meter", "root")
        for user in users:
            self.configure(user, f"{STATE}/{user}.db",
                           f"User={user}\nSupplementaryGroups=postbag")
            self.systemctl("start", user)
        for user in users:
            self.assert_relays(user, f"{STATE}/{user}.db")
        self.assertNotEqual(guest.attempt(
            "su app -c 'touch /run/postbag/forged'")[0], 0)

    def test_a_second_user_can_put_with_or_without_a_relay(self):
        db = f"{STATE}/gateway.db"
        install_package("firmware,app")
        run_as("firmware", f"postbag init {db}")
        manual = (ROOT / "docs/security.md").read_text().splitlines()
        guest.run("\n".join(line for line in manual
                            if line.startswith(("chgrp ", "chmod g"))))
        self.configure("a", db, "User=firmware")
        self.systemctl("start", "a")
        self.assert_relays("app", db)
        self.systemctl("stop", "a")
        # Let the sqlite3 shell close the database last, which removes the -wal
        # and -shm files.  The user `app` must then create them for its put.
        run_as("firmware", f"sqlite3 {db} 'SELECT count(*) FROM outbox';"
               f"test ! -e {db}-wal")
        run_as("app", f"postbag put {db} {self.prefix}/early -m x")
        self.systemctl("start", "a")
        self.assert_relays("firmware", db)
        self.assert_relays("app", db)
        self.assertTrue(backend.received(f"{self.prefix}/early"))

    def assert_resumes_after_chown(self, mode, said):
        """Gives the WAL to another user, with this mode, and then back."""
        make_var_writable()
        guest.run("mkdir /data/gw; postbag init /data/gw/a.db;"
                  f"chmod {mode} /data/gw/a.db*;"
                  "chown firmware: /data/gw /data/gw/a.db;"
                  "chown app: /data/gw/a.db-wal /data/gw/a.db-shm")
        self.configure("a", "/data/gw/a.db", "User=firmware")
        self.systemctl("start --no-block", "a")
        wait_for("the relay names the cause",
                 lambda: said in self.journal("a"))
        guest.run("chown firmware: /data/gw/*")
        self.assert_relays("firmware", "/data/gw/a.db")

    def test_relay_resumes_when_the_wal_is_writable_again(self):
        self.assert_resumes_after_chown("644", "Permission denied: waiting")

    def test_relay_is_restarted_until_the_wal_is_readable_again(self):
        self.assert_resumes_after_chown(
            "640",
            "unable to open database file: /data/gw/a.db-wal: Permission")


if __name__ == "__main__":
    unittest.main(verbosity=2)
