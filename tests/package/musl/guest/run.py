#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Sets up the static archive as a new user would, in a booted 32-bit guest.

    run.py FOLDER

FOLDER has the archive of `port/dist/static mipsel`.  The guest has BusyBox
init, an overlay root, /var in RAM, and neither a machine id nor a libc.
"""
import re
import shutil
import subprocess
import sys
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[3]
WORK = ROOT / "build/qemu/musl"
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "boards/qemu"))
from backend import Backend  # noqa: E402
from guest import Guest, drive, wait_for  # noqa: E402

CUTS = 3
COMMANDS_PER_BOOT = 6
CONSOLE = WORK / "console.log"
SERVICE = "/etc/init.d/S60postbag"
SETUP = ("setup ssl://broker:8883 --no-receipts --ca-file /etc/postbag/ca.pem"
         " --cert-file /etc/postbag/gw1.pem --key-file /etc/postbag/gw1.key")
TOPIC = "gw/gw1/cmd/valve"


def committed():
    return set(re.findall(r"committed (\d+-\d+)\.",
                          CONSOLE.read_text(errors="replace")))


class Gateway(unittest.TestCase):
    def setUp(self):
        shutil.rmtree(WORK, ignore_errors=True)
        files = WORK / "files"
        files.mkdir(parents=True)
        self.backend = self.enterContext(Backend(WORK))
        shutil.copy(ARCHIVE, files)
        for name in "ca.pem", "gw1.pem", "gw1.key":
            shutil.copy(WORK / name, files)
        subprocess.run([HERE / "make-image", files, WORK], check=True)
        self.commands = []

    def boot(self):
        self.guest = self.enterContext(Guest(
            "mipsel", WORK, disk=WORK / "overlay.img", console=CONSOLE,
            ports={8883: self.backend.tls_port},
            extra=["-rtc", "base=utc", *drive(WORK / "data.img")]))

    def syslog(self):
        return self.guest.run("cat /var/log/messages")

    def wait_for(self, what, condition):
        try:
            wait_for(what, condition, 240)
        except Exception:
            print(self.syslog())
            raise

    def wait_for_log(self, pattern, count=1):
        self.wait_for(pattern, lambda:
                      len(re.findall(pattern, self.syslog())) >= count)

    def follow_advice(self, output):
        print(output)
        advice = output[output.index("start it as a service"):]
        commands = re.findall(r"(?m)^    (.*)", advice)
        self.guest.run("\n".join(["cd /tmp/postbag-*", *commands]))

    def payloads(self, topic):
        return {m["payload"] for m in self.backend.received(topic)}

    def replies(self):
        """Maps each command's correlation data to the payloads of its
        replies."""
        found = {}
        for reply in self.backend.received("gw/gw1/res/"):
            found.setdefault(reply["properties"]["correlation-data"],
                             []).append(reply["payload"])
        return found

    def send(self, name):
        self.backend.send_command(TOPIC, name, "open", "gw/gw1/res/valve")

    def set_up_gateway(self):
        output = self.guest.run(
            "tar -xzf /root/*.tar.gz -C /tmp; cd /tmp/postbag-*\n"
            "mkdir /etc/postbag; cp /root/*.pem /root/*.key /etc/postbag\n"
            f"./postbag {SETUP}\n"
            "echo exec = /usr/lib/gateway/handler >>/etc/postbag/gateway.ini")
        self.assertIn("created /srv/postbag/gateway.db", output)
        self.follow_advice(output)
        self.wait_for_log(r"daemon.notice postbag-gateway: relaying")
        self.wait_for("check is OK", lambda: self.guest.attempt(
            "postbag check -c /etc/postbag/gateway.ini")[0] == 0)

    def crash_and_reload(self):
        self.guest.run("kill -KILL $(cat /var/run/postbag-gateway.pid)")
        self.wait_for_log("postbag-gateway: relaying", 2)
        self.guest.run("echo colour = red >>/etc/postbag/gateway.ini")
        self.assertIn("colour", self.guest.attempt(f"{SERVICE} reload")[1])
        self.wait_for_log("daemon.err .*continuing with the old")
        self.guest.run("sed -i /^colour/d /etc/postbag/gateway.ini")

    def set_up_meter(self):
        """Sets up a second relay, for another user, on the data partition."""
        self.follow_advice(self.guest.run(
            "mount /data; chown meter /etc/postbag/gw1.key\n"
            f"postbag {SETUP} --name meter --owner meter --offline"
            " --db /data/meter/meter.db --config /etc/postbag/meter.ini"))
        self.wait_for_log("postbag-meter: relaying")
        self.guest.run(
            "grep '^Uid:.900' /proc/$(cat /var/run/postbag-meter.pid)/status\n"
            f"{SERVICE} stop; test -z \"$(pidof postbag)\"\n"
            "postbag put /data/meter/meter.db gw/meter/reading -m early\n"
            # Unmount /data, and create a writable /data/meter on the root file
            # system. If the relay did not wait for the mount, it would create
            # a second database there, which the test can detect.
            "umount /data; mkdir /data/meter; chown meter /data/meter; sync")

    def work_until_cut(self, boot):
        before, answered = len(committed()), len(self.replies())
        self.guest.run(f"/usr/lib/gateway/meter {boot} >/dev/null 2>&1 &")
        self.wait_for("a message arrives", lambda:
                      f"{boot}-1" in self.payloads("gw/gw1/readings"))
        for number in range(COMMANDS_PER_BOOT):
            self.commands.append(f"command-{boot}-{number}")
            self.send(self.commands[-1])
        self.wait_for("puts and replies", lambda:
                      len(committed()) > before + 5
                      and len(self.replies()) > answered)
        self.guest.cut_power()

    def mount_late(self):
        self.wait_for_log("postbag-meter: waiting for the mount of /data")
        self.assertEqual(self.guest.run("ls -A /data/meter; mount /data"), "")
        self.wait_for("the meter's message", lambda:
                      self.payloads("gw/meter/reading") == {"early"})
        self.assertEqual(self.guest.run(f"{SERVICE} status"),
                         "gateway: running\nmeter: running")

    def assert_each_command_had_one_effect(self):
        self.wait_for("each command has a reply",
                      lambda: set(self.replies()) == set(self.commands))
        runs = self.guest.run("cat /srv/runs").split()
        self.assertEqual(set(runs), set(self.commands))
        # Allow one extra run per power cut: a handler runs again if the power
        # fails before its result is committed.
        self.assertLessEqual(len(runs), len(self.commands) + CUTS)
        before = self.replies()
        for name in self.commands:
            self.send(name)
        self.wait_for("each repeat gets the stored reply", lambda: all(
            len(replies) > len(before[name])
            for name, replies in self.replies().items()))
        self.assertEqual(self.guest.run("cat /srv/runs").split(), runs)
        for name, replies in self.replies().items():
            self.assertEqual(len(set(replies)), 1, name)
        print(f"{len(self.commands)} commands, {len(runs)} runs")

    def assert_each_message_arrived(self):
        self.wait_for("each committed message arrives", lambda:
                      committed() <= self.payloads("gw/gw1/readings"))
        copies = self.backend.received("gw/gw1/readings")
        ids = {m["properties"]["user-properties"]["id"] for m in copies}
        self.assertEqual(len(ids), len(self.payloads("gw/gw1/readings")))
        print(f"{len(committed())} commits, {len(copies) - len(ids)} repeats")

    def test_new_gateway_loses_no_message_or_command_in_power_cuts(self):
        self.boot()
        self.set_up_gateway()
        self.crash_and_reload()
        self.set_up_meter()
        self.guest.cut_power()
        for boot in range(CUTS):
            self.boot()
            self.work_until_cut(boot)
        self.boot()
        self.mount_late()
        self.assert_each_message_arrived()
        self.assert_each_command_had_one_effect()
        self.guest.run("postbag verify /srv/postbag/gateway.db")


if __name__ == "__main__":
    ARCHIVE = max(Path(sys.argv.pop(1)).glob("postbag-*-mipsel.tar.gz"),
                  key=lambda path: path.stat().st_mtime)
    unittest.main()
