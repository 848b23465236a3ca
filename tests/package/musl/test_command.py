# SPDX-License-Identifier: MIT
"""Tests the static builds from port/dist/static: the archive with the
`postbag` command, and the sysroot for linking a firmware.

Usage: test_command.py FOLDER CPU

The test runs in its own Linux namespaces, where a mock answers DNS queries."""
import os
import socket
import subprocess
import sys
import threading
from pathlib import Path

import rig

ROOT = Path(__file__).resolve().parents[3]
# The qemu command for each CPU.  The MIPS model 24Kc is chosen because it has
# no FPU, like the CPUs of most routers.
EMULATORS = {"amd64": [], "arm64": ["qemu-aarch64-static"],
             "armhf": ["qemu-arm-static"],
             "mipsel": ["qemu-mipsel-static", "-cpu", "24Kc"]}
SERVFAIL, NXDOMAIN, NOTIMP, SILENCE = 2, 3, 4, None
FIRMWARE = f"""
cmake_minimum_required(VERSION 3.16)
project(firmware C)
find_package(postbag REQUIRED)
add_executable(door "{ROOT}/boards/host/examples/door.c")
target_link_libraries(door PRIVATE
  postbag::paho postbag::linux postbag::postbag)
"""
OWN_PAHO = f"""
cmake_minimum_required(VERSION 3.16)
project(firmware C)
add_library(mock_paho STATIC "{ROOT}/tests/contract/process/mock_paho.c")
add_library(postbag::mqtt ALIAS mock_paho)
add_subdirectory("{ROOT}" postbag)
"""


def run(*command, **options):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE,
                          text=True, timeout=300, **options).stdout


class MockDns(threading.Thread):
    """A DNS server that answers A queries with 127.0.0.1.  It answers AAAA
    queries with the error code in `self.aaaa`, or not at all if that is
    SILENCE."""

    def __init__(self):
        super().__init__(daemon=True)
        self.aaaa = SERVFAIL
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", 53))
        self.start()

    def run(self):
        while True:
            query, peer = self.socket.recvfrom(512)
            question = query[12:query.index(0, 12) + 5]
            is_a = question[-4:-2] == b"\0\1"
            code = 0 if is_a else self.aaaa
            if code is SILENCE:
                continue
            header = bytes([0x81, 0x80 | code, 0, 1, 0, is_a, 0, 0, 0, 0])
            record = bytes.fromhex("c00c 0001 0001 00000000 0004 7f000001")
            self.socket.sendto(query[:2] + header + question + record * is_a,
                               peer)


class Case(rig.Case):
    def setUp(self):
        super().setUp()
        run("tar", "-xf", ARCHIVE, "-C", self.folder)
        self.top = Path(self.folder, ARCHIVE.name.removesuffix(".tar.gz"))

    def postbag(self, *words):
        return run(*EMULATORS[CPU], self.top / "postbag", *words)


class Archive(Case):
    def test_postbag_executable_is_small_static_and_stripped(self):
        command = self.top / "postbag"
        print(f"{command.stat().st_size} bytes")
        self.assertLess(command.stat().st_size, 5 << 20)
        self.assertNotRegex(run("readelf", "-lSW", command),
                            r"INTERP|DYNAMIC|\.symtab|\.debug_")
        self.assertNotIn(b"GLIBC", command.read_bytes())
        self.assertIn(ARCHIVE.name.split("-")[1], self.postbag("--version"))

    def test_archive_has_example_configurations_and_init_scripts(self):
        for name in "production.ini", "openwrt/postbag.ini":
            self.assertIn("[mqtt]", (self.top / name).read_text("utf-8"))
        for name in "openwrt/postbag.init", "busybox/S60postbag":
            self.assertTrue(os.access(self.top / name, os.X_OK), name)

    def test_archive_has_the_licence_of_each_component(self):
        for name, words in {
                "postbag": "Permission is hereby granted",
                "musl": "Rich Felker", "openssl": "Apache License",
                "paho": "Eclipse Distribution License", "uuid": "Theodore",
                "zlib": "Mark Adler", "sqlite": "disclaims copyright"}.items():
            texts = [path.read_text("utf-8", "replace")
                     for path in (self.top / "licenses" / name).iterdir()]
            self.assertIn(words, "".join(texts), name)


class Relay(Case):
    def setUp(self):
        super().setUp()
        self.pem, self.key = f"{self.folder}/tls.pem", f"{self.folder}/tls.key"
        run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
            "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=broker",
            "-addext", "subjectAltName=IP:127.0.0.1,DNS:broker.test",
            "-keyout", self.key, "-out", self.pem, stderr=subprocess.DEVNULL)
        self.tls_port = rig.free_port()
        self.mosquitto = self.broker(lines=(
            f"listener {self.tls_port} 127.0.0.1", f"certfile {self.pem}",
            f"keyfile {self.key}", f"cafile {self.pem}",
            "require_certificate true"))
        self.postbag("init", self.db_path)

    def relay(self, uri, more=""):
        if uri.startswith("ssl"):
            more += (f"ca_file = {self.pem}\ncert_file = {self.pem}\n"
                     f"key_file = {self.key}\n")
        ini = Path(self.folder, "relay.ini")
        ini.write_text(
            f"[postbag]\ndb = {self.db_path}\nrun_dir = {self.folder}\n"
            f"[mqtt]\nuri = {uri}\nclient_id = gw\n{more}", "utf-8")
        return self.keep(rig.Process(self.folder, "relay", [
            *EMULATORS[CPU], self.top / "postbag", "relay", "--config", ini]))

    def assert_reports_no_subscribers(self, uri):
        relay = self.relay(uri)
        self.database().put_many(0, 5)
        relay.wait_err("PUBACK 0x10")
        rig.wait_for(lambda: "no subscriber for: 5" in self.postbag(
            "status", self.db_path, "--run-dir", self.folder),
            "5 are counted", interval=0.2)

    def test_tcp_relay_reports_that_messages_had_no_subscriber(self):
        self.assert_reports_no_subscribers(self.mosquitto.uri())

    def test_tls_relay_reports_that_messages_had_no_subscriber(self):
        self.assert_reports_no_subscribers(f"ssl://127.0.0.1:{self.tls_port}")

    def test_relay_delivers_over_mutual_tls(self):
        subscriber = self.subscriber(self.mosquitto)
        self.postbag("put", self.db_path, "door", "-m", "open")
        relay = self.relay(f"ssl://127.0.0.1:{self.tls_port}")
        subscriber.wait_payload("open")
        self.assertEqual(relay.end(), 0)
        self.postbag("verify", self.db_path)

    def test_relay_connects_although_the_ipv6_dns_query_fails(self):
        for count, DNS.aaaa in enumerate(
                (SERVFAIL, NXDOMAIN, NOTIMP, SILENCE), 1):
            relay = self.relay(f"ssl://broker.test:{self.tls_port}")
            self.mosquitto.wait_err("Sending CONNACK", count)
            relay.kill()


class Sysroot(rig.Case):
    def assert_delivers(self):
        broker = self.broker()
        subscriber = self.subscriber(broker)
        run(*EMULATORS[CPU], "./door", broker.uri(), cwd=self.folder)
        subscriber.wait_payload("open")

    def configure(self, project, *options):
        Path(self.folder, "CMakeLists.txt").write_text(project, "utf-8")
        run("cmake", ".", "--toolchain", SYSROOT / "toolchain.cmake", *options,
            cwd=self.folder)

    def test_static_build_accepts_a_paho_target_defined_by_the_firmware(self):
        self.configure(OWN_PAHO, "-DPOSTBAG_STATIC=ON")

    def test_readme_example_links_with_cmake(self):
        self.configure(FIRMWARE)
        run("cmake", "--build", self.folder)
        self.assert_delivers()

    def test_readme_example_links_with_pkg_config(self):
        flags = run("pkg-config", "--libs", "postbag", env={
            **os.environ, "PKG_CONFIG_LIBDIR": "lib/pkgconfig"}, cwd=SYSROOT)
        run(f"bin/{CPU}-musl-gcc", "-o", f"{self.folder}/door",
            ROOT / "boards/host/examples/door.c", *flags.split(), cwd=SYSROOT)
        self.assert_delivers()


def use_mock_dns():
    """Starts the mock DNS server, and points /etc/resolv.conf at it in a
    private mount namespace.  The caller must already be in its own network
    namespace."""
    if not os.environ.get("POSTBAG_OWN_MOUNTS"):
        os.environ["POSTBAG_OWN_MOUNTS"] = "1"
        os.execvp("unshare", ["unshare", "--mount", sys.executable, *sys.argv])
    run("sh", "-ec", 'file=$(mktemp); echo nameserver 127.0.0.1 >"$file";'
        ' mount --bind "$file" /etc/resolv.conf; rm "$file"')
    return MockDns()


if __name__ == "__main__":
    rig.in_own_network()
    DNS = use_mock_dns()
    OUT, CPU = Path(sys.argv.pop(1)).resolve(), sys.argv.pop(1)
    SYSROOT = OUT / CPU / "sysroot"
    ARCHIVE = max(OUT.glob(f"postbag-*-{CPU}.tar.gz"), key=os.path.getmtime)
    rig.main()
