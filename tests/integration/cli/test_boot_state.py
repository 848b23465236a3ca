# SPDX-License-Identifier: MIT
"""Tests Postbag on a device that forgets things at each boot: its clock has no
battery, and its machine id changes."""
import ctypes
import errno
import json
import os
import platform
import struct
import subprocess
import sys
import unittest

from forwarding import ForwardCase
from harness import DEADLINE_S, POSTBAG, need, wait_for

TIME_ERROR = 5
KILL, ALLOW, FAIL = 0x80000000, 0x7fff0000, 0x00050000
# The system call numbers of adjtimex and clock_adjtime.
CALLS = {"x86_64": (159, 305), "aarch64": (171, 266)}.get(platform.machine())
LIBC = ctypes.CDLL(None)


def is_unsynchronized():
    state = (ctypes.c_long * 32)()
    return LIBC.adjtimex(state) == TIME_ERROR and state[3] >= 16000000


def filter_clock_calls(action):
    """Returns a function that installs a seccomp filter, as systemd's
    SystemCallFilter does. The filter applies `action` to the system calls
    adjtimex and clock_adjtime."""
    def install():
        lines = [(0x20, 0, 0, 0), (0x15, 2, 0, CALLS[0]),
                 (0x15, 1, 0, CALLS[1]), (6, 0, 0, ALLOW), (6, 0, 0, action)]
        code = ctypes.create_string_buffer(
            b"".join(struct.pack("HBBI", *line) for line in lines))
        program = struct.pack("HP", len(lines), ctypes.addressof(code))
        assert LIBC.prctl(38, 1, 0, 0, 0) == 0  # PR_SET_NO_NEW_PRIVS
        assert LIBC.prctl(22, 2, program, 0, 0) == 0  # PR_SET_SECCOMP
    return install


@unittest.skipUnless(CALLS, "the system call numbers are unknown")
class Clock(ForwardCase):
    def setUp(self):
        super().setUp()
        self.upstream = self.start_broker("upstream")

    def put_under(self, name, action):
        subprocess.run(
            [POSTBAG, "put", self.db, name, "-m", "x"], check=True,
            timeout=DEADLINE_S, stdout=subprocess.DEVNULL,
            preexec_fn=action and filter_clock_calls(action))

    def events(self, version):
        """Sends the outbox with this MQTT version. Returns the CloudEvents
        attributes of each received message, by topic."""
        listen = ["mosquitto_sub", "-p", str(self.upstream.port), "-V", "5",
                  "-c", "-i", "cloud", "-q", "1", "-t", "#"]
        subprocess.run([*listen, "-E"], check=True, timeout=DEADLINE_S)
        said = self.run_cli("relay", "--once", "--config", self.write(
            "gw.ini", f"[postbag]\ndb = {self.db}\nrun_dir = none\n[mqtt]\n"
            f"uri = {self.upstream.uri()}\nmqtt_version = {version}\n"
            "client_id = gw\n"))
        self.assertEqual(said.returncode, 0, said.err)
        lines = subprocess.check_output(
            [*listen, "-C", str(self.stored()), "-F", "%t|%P|%p"], text=True,
            timeout=DEADLINE_S).splitlines()
        return {topic: json.loads(payload) if version == 4 else
                dict(one.split(":", 1) for one in properties.split())
                for topic, properties, payload in
                (line.split("|") for line in lines)}

    def test_timequality_is_set_only_for_a_clock_known_to_be_unsynced(self):
        mark = "unsynced" if is_unsynchronized() else None
        for version in (5, 4):
            self.db = self.path(f"{version}.db")
            self.init()
            self.put_under("plain", None)
            self.put_under("allowed", ALLOW)
            # FAIL makes the system call return an errno.  Here that errno is
            # 0, so adjtimex returns 0, which means "synchronized".
            self.put_under("synchronized", FAIL)
            self.put_under("unreadable", FAIL | errno.EPERM)
            self.put_under("fatal", KILL)
            self.sql("INSERT INTO outbox(topic, payload) VALUES ('sql', 'x')")
            events = self.events(version)
            self.assertEqual(
                {topic: one.get("timequality")
                 for topic, one in events.items()},
                {"plain": mark, "allowed": mark, "synchronized": None,
                 "unreadable": None, "fatal": None, "sql": None})
            self.assertTrue(all("time" in one for one in events.values()))
            self.assertIn("sound", self.ok("verify", self.db))

    @unittest.skipUnless("POSTBAG_MOCK_ADJTIMEX" in os.environ,
                         "a sanitizer does not allow LD_PRELOAD")
    def test_clock_that_a_daemon_keeps_counts_as_synchronized(self):
        # Each value is a pair. The first part is the status and the
        # errors that the mock adjtimex returns. The second is the attribute
        # `timequality` that a message must then get.
        states = {
            "boot": ("0x40 16000000", "unsynced"),
            "busybox-at-first": ("0xc1 16000000", None),
            "busybox": ("0x41 16000000", None),
            "ntpd-without-server": ("0x41 16", "unsynced"),
            "old-ntpd-at-its-start": ("0x41 16 1516", "unsynced"),
            "chrony-without-rtcsync": ("0x40 300 15999999", None),
            "timesyncd-with-a-local-rtc": ("0x2041 0 500", None),
            "chrony-that-has-stopped": ("0x40 300 16000000", "unsynced"),
            "timesyncd-and-date": ("0x2041 16000000", "unsynced")}
        script = ("import sys, postbag; db = postbag.connect(sys.argv[1])\n"
                  "with postbag.transaction(db):\n"
                  "    postbag.put(db, sys.argv[2], 'x')")
        for name, (state, mark) in states.items():
            env = {"LD_PRELOAD": os.environ["POSTBAG_MOCK_ADJTIMEX"],
                   "MOCK_TIMEX": state, "PYTHONPATH": os.path.join(
                       os.path.dirname(__file__), "../../../port/python")}
            self.ok("put", self.db, name, "-m", "x", env=env)
            subprocess.run([sys.executable, "-Bc", script, self.db,
                            name + "/py"], env=env, check=True)
            self.assertRegex(self.ok("metrics", self.db, env=env),
                             rf"clock_synchronized\S* {int(not mark)}\n", name)
        self.assertEqual(
            {topic: one.get("timequality")
             for topic, one in self.events(5).items()},
            {name + end: mark for name, (_, mark) in states.items()
             for end in ("", "/py")})


@unittest.skipUnless(
    os.path.exists("/etc/machine-id") and subprocess.run(
        ["unshare", "--mount", "true"], stderr=subprocess.DEVNULL
    ).returncode == 0, "needs a mount namespace")
class Machine(ForwardCase):
    def boot(self, machine_id, is_transient):
        """Runs the relay once with this machine id. Returns the stream id."""
        folder = self.path("run")
        # A machine id counts as persistent only if its file is on a disk. The
        # test's folder may be on a tmpfs, so use the build folder.
        if not is_transient:
            folder = subprocess.check_output(
                ["mktemp", "-d", "-p", os.path.dirname(POSTBAG)],
                text=True).strip()
            self.addCleanup(subprocess.run, ["rm", "-r", folder])
        os.makedirs(folder, exist_ok=True)
        script = ('mount -t tmpfs none "$1" && ' * is_transient
                  + 'echo "$2" >"$1/id" && mount --bind "$1/id"'
                  ' /etc/machine-id && shift 2 && exec "$@"')
        subprocess.run(
            ["unshare", "--mount", "sh", "-c", script, "sh", folder,
             machine_id * 32, POSTBAG, "relay", "--once", "--config",
             self.write("gw.ini", f"[postbag]\ndb = {self.db}\n"
                        f"run_dir = none\n[mqtt]\nuri = {self.broker_uri}\n")],
            check=True, timeout=DEADLINE_S, stderr=subprocess.DEVNULL)
        return self.sql("SELECT value FROM outbox_meta WHERE key = 'stream'")

    def test_new_machine_id_on_a_tmpfs_does_not_change_the_stream_id(self):
        self.broker_uri = self.start_broker("upstream").uri()
        self.assertEqual(self.boot("a", True), self.boot("b", True))
        if b"tmpfs" not in subprocess.check_output(["stat", "-f", POSTBAG]):
            self.assertNotEqual(self.boot("c", False), self.boot("d", False))


class Storage(ForwardCase):
    def test_relay_accepts_storage_flags_without_a_configuration_file(self):
        upstream = self.start_broker("upstream")
        self.put("t", "x")
        relay = subprocess.Popen(
            [POSTBAG, "relay", self.db, "--uri", upstream.uri(),
             "--single-process", "--sector-padding"],
            stderr=subprocess.DEVNULL)
        self.addCleanup(relay.wait)
        self.addCleanup(relay.terminate)
        wait_for(lambda: "Received PUBLISH" in upstream.err()
                 or relay.poll() is not None, "the message")
        self.assertIsNone(relay.poll())
        self.assertIn("single_process",
                      self.run_cli("ls", self.db, "--wait", "1").err)

    def test_empty_witness_file_is_logged_as_a_notice_not_a_warning(self):
        upstream = self.start_broker("upstream")
        self.write(os.path.basename(self.db) + "-witness", "")
        said = self.run_cli(
            "relay", self.db, "--uri", upstream.uri(), "--once")
        self.assertRegex(said.err, "<5>.*witness is incomplete")
        self.assertNotIn("<4>", said.err)


if __name__ == "__main__":
    need("mosquitto_sub")
    unittest.main()
