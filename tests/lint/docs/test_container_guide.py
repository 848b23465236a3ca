#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
# ctest if: POSTBAG_WITH_TLS
# ctest: prove NAME=docs_follow_containers TIMEOUT=300 SKIP_RETURN_CODE=77
"""Follows the guide to containers, with Podman and runc in place of Docker.

The test runs in its own network, mount and PID namespaces, so no container,
mount or firewall rule outlives it.  If postbag is linked dynamically, its
libraries are added to the image.
"""
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import harness
import pages
from reader import Reader

PAGE = pages.read("docs/guides/containers.md")
START, TOOL = pages.blocks(PAGE, "sh")
CONFIG = pages.read("port/dist/production.ini")
UNSHARE = ["unshare", "--net", "--mount-proc", "--pid", "--kill-child"]
# The broker's address, on the loopback of the test's network namespace.
BROKER = "198.51.100.1"
MACHINE_ID = "a" * 32
IS_ISOLATED = "POSTBAG_OWN_NAMESPACES" in os.environ
# Unlike Docker, Podman would give a read-only container a writable /tmp.
DOCKER = """#!/bin/sh
if [ "$1" = run ]; then
    shift
    set -- run --pull never --read-only-tmpfs=false \\
        --cgroup-parent /{name} "$@"
fi
exec podman --root /var/lib/containers --runroot /run/containers \\
    --network-config-dir /run/networks \\
    --runtime runc --cgroup-manager cgroupfs --events-backend none "$@"
"""


def run(*words):
    subprocess.run(words, check=True, stdout=subprocess.DEVNULL)


def remove_cgroups(name):
    for pattern in f"{name}/*/", f"*/{name}/*/", name, f"*/{name}":
        for path in Path("/sys/fs/cgroup").glob(pattern):
            if path.is_dir():
                path.rmdir()


@unittest.skipUnless(IS_ISOLATED, "it mounts over /run, so run it as a script")
class Guide(harness.CliTest):
    def start_broker(self, certificate):
        key = self.path("key.pem")
        subprocess.run(
            ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
             "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=broker",
             "-addext", f"subjectAltName=IP:{BROKER}", "-keyout", key,
             "-out", certificate], check=True, capture_output=True)
        run("ip", "link", "set", "lo", "up")
        run("ip", "address", "add", BROKER, "dev", "lo")
        broker = harness.Broker(
            self.folder, "allow_anonymous true", f"listener 8883 {BROKER}",
            f"certfile {certificate}", f"keyfile {key}")
        self.addCleanup(broker.stop)
        return broker

    def write_image(self, folder):
        shutil.copy(harness.POSTBAG, folder)
        (folder / "licenses").mkdir()
        shutil.copy(Path(pages.ROOT, "LICENSE"), folder / "licenses")
        libraries = re.findall(r"(/\S+) \(0x", subprocess.run(
            ["ldd", harness.POSTBAG], capture_output=True, text=True,
            check=False).stdout)
        self.dynamic = ""
        if libraries:
            (folder / "libraries").mkdir()
            run("cp", "--parents", *libraries, folder / "libraries")
            search = ":".join(sorted(set(map(os.path.dirname, libraries))))
            self.dynamic = ("COPY libraries /\nENV SSL_CERT_FILE="
                            f"/etc/ssl/cert.pem LD_LIBRARY_PATH={search}\n")
        dockerfile, = pages.blocks(PAGE, "dockerfile")
        (folder / "Dockerfile").write_text(dockerfile + self.dynamic)

    def prepare_host(self):
        """Podman keeps state in these system folders, whatever its options
        say.  So this mounts temporary folders over them."""
        for path in "/var/lib", "/var/cache", "/run", "/dev/shm":
            own = self.path(os.path.basename(path))
            os.mkdir(own)
            run("mount", "--bind", own, path)
            self.addCleanup(run, "umount", "--recursive", path)
        for path in "/var/lib/postbag", self.path("etc"), self.path("bin"):
            os.mkdir(path)
        self.write("machine-id", MACHINE_ID + "\n")
        self.write("etc/gateway.ini", re.sub(
            r"(?m)^(ca_file|start_jitter_ms) .*", "",
            CONFIG.replace("broker.example.com", BROKER)))
        for path in ("/var/lib/postbag",
                     self.write("etc/password", "secret\n", 0o600)):
            os.chown(path, 1000, 1000)
        name = os.path.basename(self.folder)
        self.write("bin/docker", DOCKER.format(name=name), 0o755)
        self.addCleanup(remove_cgroups, name)

    def setUp(self):
        super().setUp()
        self.image = Path(self.folder, "image")
        self.image.mkdir()
        self.write_image(self.image)
        self.mosquitto = self.start_broker(self.image / "ca-certificates.crt")
        self.prepare_host()
        self.reader = Reader(self.image, self.path("bin/docker"), {
            "docker build": "docker build --format docker",
            "-v /etc/postbag:": f"-v {self.path('etc')}:",
            "-v /etc/machine-id:": f"-v {self.path('machine-id')}:",
        }, wait_s=harness.DEADLINE_S)
        self.addCleanup(self.reader.close)
        self.addCleanup(self.reader.run, "docker rm --all --force")

    def test_relay_in_a_container_delivers_a_message_and_stops_in_time(self):
        reader = self.reader
        reader.commands(START)
        reader.until("docker healthcheck run relay && echo passed", "passed")
        reader.until(TOOL.strip() + " && echo passed", "passed")
        reader.until("docker exec relay postbag config name", MACHINE_ID)
        reader.run("docker exec relay postbag doctor"
                   " --config /etc/postbag/gateway.ini")

        # The application's image copies `postbag` from the relay's image.
        copy, = re.findall("`(COPY --from.*?)`", PAGE)
        self.write("image/application",
                   f"FROM scratch\n{copy}\n{self.dynamic}")
        reader.run("docker build -t application -f application .")
        application = ("docker run --rm --user 1000:1000"
                       " -v /var/lib/postbag:/var/lib/postbag"
                       " -v /etc/postbag:/etc/postbag:ro"
                       " -v /etc/machine-id:/etc/machine-id:ro"
                       " application postbag")
        reader.until(f"{application} config name", MACHINE_ID)
        topic = f"gw/{MACHINE_ID}/evt/door"
        reader.run(f"{application} put /var/lib/postbag/gateway.db {topic}"
                   " --retain -m open")
        reader.until(f"mosquitto_sub -h 127.0.0.1 -p {self.mosquitto.port}"
                     f" -t {topic} -C 1 -W 5", "open")

        reader.run("docker stop relay")
        reader.until("docker inspect -f 'exit {{.State.ExitCode}}' relay",
                     "exit 0")
        code, said = reader.type(TOOL.strip())
        self.assertEqual(code, 2, said)

        # Docker gives a named volume the owner of the image's folder. Podman
        # would give it to the container's user, so this checks the folder.
        reader.until('stat -c %u "$(docker image mount postbag)"'
                     "/var/lib/postbag", "1000")
        reader.run("docker run --rm -v data:/var/lib/postbag postbag init"
                   " /var/lib/postbag/gateway.db")


def enter_namespaces():
    harness.need("podman", "runc", "iptables", "ip", "unshare",
                 "mosquitto_sub")
    refused = subprocess.run([*UNSHARE, "true"], capture_output=True,
                             text=True, check=False).stderr
    if not refused and not any(os.access(f"/sys/fs/cgroup{path}/cgroup.procs",
                                         os.W_OK) for path in ("", "/pids")):
        refused = "/sys/fs/cgroup is not writable"
    if refused:
        print(f"skipped: containers are not permitted: {refused}")
        sys.exit(77)
    os.environ["POSTBAG_OWN_NAMESPACES"] = "1"
    os.execvp("unshare", [*UNSHARE, sys.executable, "-B", *sys.argv])


if __name__ == "__main__":
    if not IS_ISOLATED:
        enter_namespaces()
    # Postbag refuses a machine id on a tmpfs, which /tmp can be.
    tempfile.tempdir = "/var/tmp"
    unittest.main()
