#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Tests the guide to containers by following its steps.

A mock container engine, made of namespaces and chroot, runs the image.  If
postbag is linked dynamically, its libraries are copied into the image.
"""
import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import unittest
from pathlib import Path

import harness
import pages

PAGE = pages.read("docs/guides/containers.md")
IMAGE = [line.split(" ", 1)
         for line in pages.blocks(PAGE, "dockerfile")[0].splitlines()]
RELAY, TOOL = (shlex.split(line) for line in re.findall(
    r"(?m)^docker run .*", PAGE.replace("\\\n", "")))
UNSHARE = ["unshare", "--mount", "--pid", "--kill-child"]
CAN_UNSHARE = subprocess.run([*UNSHARE, "true"], check=False,
                             stderr=subprocess.DEVNULL).returncode == 0


def instruction(name):
    return dict(IMAGE)[name]


def values(words, flag):
    return [value for name, value in zip(words, words[1:]) if name == flag]


def send_signal(engine, number):
    """Sends a signal to the container's process 1."""
    if engine.poll() is None:
        for pid in Path(f"/proc/{engine.pid}/task/{engine.pid}/children"
                        ).read_text().split():
            os.kill(int(pid), number)


@unittest.skipUnless(CAN_UNSHARE, "needs namespaces")
class Guide(harness.CliTest):
    def host(self, path):
        """Returns the path in the test's folder that stands for a path on the
        container's host, or for a named volume."""
        return Path(self.folder, "host", path.lstrip("/"))

    def add(self, source, path):
        target = Path(self.folder, "image", path.lstrip("/"))
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, target)

    def build(self, certificate):
        files = {"postbag": harness.POSTBAG,
                 "ca-certificates.crt": certificate,
                 "licenses": Path(pages.ROOT, "LICENSE")}
        self.assertEqual(instruction("FROM"), "scratch")
        for source, path in (rest.split() for name, rest in IMAGE
                             if name == "COPY"):
            self.add(files[source], path)
        libraries = re.findall(r"(/\S+) \(0x", subprocess.run(
            ["ldd", harness.POSTBAG], capture_output=True, text=True,
            check=False).stdout)
        for path in libraries:
            self.add(path, path)
        self.env = dict([instruction("ENV").split("=")])
        if libraries:
            self.env["SSL_CERT_FILE"] = "/etc/ssl/cert.pem"
            self.env["LD_LIBRARY_PATH"] = ":".join(
                map(os.path.dirname, libraries))

    def container(self, words, command):
        root = self.path("image")
        script = [f"mkdir -p {root}/proc {root}/dev"]
        mounts = [f"mount -o bind,ro {root} {root}",
                  f"mount -t proc proc {root}/proc",
                  f"mount -o bind,ro /dev {root}/dev"]
        for volume in values(words, "-v"):
            source, path, mode = f"{volume}:rw".split(":")[:3]
            source = self.host(source)
            make = "mkdir -p" if source.is_dir() else "touch"
            script += [f"mkdir -p {root}{os.path.dirname(path)}",
                       f"{make} {root}{path}"]
            mounts += [f"mount -o bind,{mode} {source} {root}{path}"]
        return [*UNSHARE, "sh", "-ec",
                "; ".join([*script, *mounts, 'exec "$@"']),
                "sh", "env", "-i", "PATH=/usr/sbin:/usr/bin",
                *map("=".join, self.env.items()),
                "chroot", "--userspec", instruction("USER"), root, *command]

    def prepare_host(self, port):
        uid, gid = map(int, instruction("USER").split(":"))
        config = pages.read("port/dist/production.ini").replace(
            "broker.example.com:8883", f"127.0.0.1:{port}")
        for folder in ("/etc/postbag", "/var/lib/postbag", "postbag-run"):
            self.host(folder).mkdir(parents=True)
        self.host("/etc/machine-id").write_text("a" * 32 + "\n")
        self.host("/etc/postbag/gateway.ini").write_text(
            re.sub(r"(?m)^(ca_file|start_jitter_ms) .*", "", config))
        self.write(self.host("/etc/postbag/password"), "secret\n", 0o600)
        for path in ("/etc/postbag/password", "/var/lib/postbag",
                     "postbag-run"):
            os.chown(self.host(path), uid, gid)

    def succeeds(self, words, command):
        return subprocess.run(
            self.container(words, command), stdout=subprocess.DEVNULL,
            timeout=harness.DEADLINE_S, check=False).returncode == 0

    def test_relay_in_a_container_delivers_a_message_and_stops_in_time(self):
        if b"tmpfs" in subprocess.check_output(["stat", "-f", self.folder]):
            self.skipTest("a machine id on a tmpfs does not count")
        certificate, key = self.path("cert.pem"), self.path("key.pem")
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
             "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=broker",
             "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key,
             "-out", certificate], check=True, capture_output=True)
        broker = harness.Broker(self.folder, "allow_anonymous true",
                                f"certfile {certificate}", f"keyfile {key}")
        self.addCleanup(broker.stop)
        self.build(certificate)
        self.prepare_host(broker.port)
        entry = json.loads(instruction("ENTRYPOINT"))
        engine = subprocess.Popen(
            self.container(RELAY, entry + json.loads(instruction("CMD"))))
        self.addCleanup(engine.wait)
        self.addCleanup(send_signal, engine, signal.SIGKILL)
        harness.wait_for(self.host("/var/lib/postbag/gateway.db").exists,
                         "the database")
        health = json.loads(instruction("HEALTHCHECK").partition("CMD")[2])
        harness.wait_for(lambda: self.succeeds(RELAY, health), "health")
        self.assertTrue(self.succeeds(
            RELAY, [*entry, "put", "/var/lib/postbag/gateway.db", "t", "-m",
                    "x"]))
        harness.wait_for(lambda: self.succeeds(
            TOOL, entry + TOOL[TOOL.index("postbag") + 1:]), "the connection")
        harness.wait_for(lambda: any(
            "\ndelivered=1\n" in path.read_text() for path
            in self.host("postbag-run").glob("*.state")), "the delivery")
        send_signal(engine, signal.SIGTERM)
        self.assertEqual(engine.wait(int(*values(RELAY, "--stop-timeout"))), 0)
        self.assertFalse(self.succeeds(RELAY, health))


if __name__ == "__main__":
    unittest.main()
