# SPDX-License-Identifier: MIT
"""Four real brokers on loopback, for test_real_brokers.py.

Each runs at its defaults, except for one login and a size limit of MAX_BYTES.
allow(filters) replaces its ACL while it runs: clients may then publish only to
those topics.  A filter is a topic, or a prefix that ends in "#".

Each class has settings in MOCK that make fakebroker.py imitate that broker's
refusals.  They assume that the topic "no" is forbidden.

RabbitMQ comes from conda-forge and Aedes from npm.  They are installed into
the folder POSTBAG_BUILD at their first use.
"""
import fcntl
import glob
import json
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

import rig
import test_rabbitmq

USER, PASSWORD = test_rabbitmq.Node.USER, test_rabbitmq.Node.PASSWORD
TOOLS = ("mosquitto", "micromamba", "ejabberdctl", "erl", "node", "npm")
MAX_BYTES = 20000
# RabbitMQ needs minutes to boot on a heavily loaded machine.
BOOT_S = 600
RABBITMQ = ("rabbitmq-server=4.2.5", "erlang=27.3.4")
# Erlang's schedulers would otherwise spin, and slow down the other tests.
NO_BUSY_WAIT = "+sbwt none +sbwtdcpu none +sbwtdio none".split()
AEDES = Path(__file__).resolve().parent / "aedes"


def installed(name, version, install):
    """Returns the folder `name` in the build folder.  Calls install(folder)
    first, unless that folder already has this version."""
    folder = Path(os.environ["POSTBAG_BUILD"], name)
    stamp = folder / "installed"
    with open(f"{folder}.lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not stamp.exists() or stamp.read_text("utf-8") != version:
            shutil.rmtree(folder, ignore_errors=True)
            install(folder)
            stamp.write_text(version, "utf-8")
    return folder


def pattern(filters, separator="/"):
    """Returns a regular expression for the topics that match `filters`."""
    return "^(" + "|".join(
        re.escape(topic.replace("/", separator)).replace("\\#", ".*")
        for topic in filters) + ")$"


class Mosquitto(rig.DefaultBroker):
    MOCK = ("refusetopic=no:0x87", f"maxpacket={MAX_BYTES}")

    def __init__(self, folder):
        self.acl = Path(folder, "acl")
        self.write_acl(["#"])
        super().__init__(folder, lines=(f"acl_file {self.acl}",
                                        f"max_packet_size {MAX_BYTES}"))

    def write_acl(self, filters):
        self.acl.write_text(f"user {USER}\ntopic read #\n" + "".join(
            f"topic write {topic}\n" for topic in filters), "utf-8")

    def allow(self, filters):
        reloads = self.err().count("Reloading config")
        self.write_acl(filters)
        self.signal(signal.SIGHUP)
        self.wait_err("Reloading config", reloads + 1)


class RabbitMQ(test_rabbitmq.Node):
    MOCK = ("closetopic=no", "ackdelay=5", f"maxpacket={MAX_BYTES}")
    settings = f"mqtt.max_packet_size_authenticated = {MAX_BYTES}"

    def __init__(self, folder):
        self.prefix = installed("rabbitmq", " ".join(RABBITMQ), self.install)
        self.server = f"{self.prefix}/lib/rabbitmq/sbin/rabbitmq-server"
        self.controller = f"{self.prefix}/lib/rabbitmq/sbin/rabbitmqctl"
        self.epmd = f"{self.prefix}/bin/epmd"
        super().__init__(folder)

    @staticmethod
    def install(folder):
        subprocess.run(
            ["micromamba", "create", "--quiet", "--yes", "--prefix", folder,
             "--override-channels", "--channel", "conda-forge", *RABBITMQ],
            check=True)

    def env(self):
        return {**super().env(),
                "PATH": f"{self.prefix}/bin:{os.environ['PATH']}"}

    def wait_booted(self, seconds=BOOT_S):
        super().wait_booted(seconds)

    def allow(self, filters):
        self.control("set_topic_permissions", USER, "amq.topic",
                     pattern(filters, "."), ".*")


class RabbitMQStayingConnected(RabbitMQ):
    """RabbitMQ with the setting that docs/brokers.md recommends."""

    MOCK = (*Mosquitto.MOCK, "ackdelay=5", "refusefirst=1")
    settings = RabbitMQ.settings + "\nmqtt.disconnect_on_unauthorized = false"


class Ejabberd(rig.Process):
    """Runs ejabberd in an unnamed Erlang node, which needs neither epmd nor a
    distribution port.  Each line on its standard input makes it reload its
    configuration."""

    MOCK = ("refusetopic=no:0x90",)
    PROGRAM = f"""
        ejabberd:start(),
        ok = ejabberd_auth:try_register(
            <<"{USER}">>, <<"localhost">>, <<"{PASSWORD}">>),
        (fun Serve() ->
            io:format("ready~n"),
            "\\n" = io:get_line(""),
            ok = ejabberd_config:reload(),
            Serve()
        end)()."""

    def __init__(self, folder):
        self.port = rig.free_port()
        self.conf = Path(folder, "ejabberd.yml")
        self.write_conf(["#"])
        application = glob.glob("/usr/lib/*/ejabberd-*/ebin")[0]
        super().__init__(
            folder, "ejabberd",
            ["erl", "-noshell", *NO_BUSY_WAIT, "-mnesia", "dir",
             f'"{folder}/spool"', "-eval", self.PROGRAM],
            {"HOME": folder, "ERL_LIBS": str(Path(application).parents[1]),
             "EJABBERD_CONFIG_PATH": str(self.conf),
             "EJABBERD_LOG_PATH": f"{folder}/ejabberd.log"},
            stdin=subprocess.PIPE, cwd=folder)
        self.wait_out("ready\n", seconds=BOOT_S)

    def write_conf(self, filters):
        # JSON is valid YAML.
        self.conf.write_text(json.dumps({
            "hosts": ["localhost"],
            "acme": {"auto": False},
            "listen": [{"module": "mod_mqtt", "ip": "127.0.0.1",
                        "port": self.port, "max_payload_size": MAX_BYTES}],
            "modules": {"mod_mqtt": {"access_publish": {
                topic: {"allow": "all"} for topic in filters}}}}), "utf-8")

    def allow(self, filters):
        self.write_conf(filters)
        instruct(self, "")

    def clean_up(self):
        super().clean_up()
        self.popen.stdin.close()


class Aedes(rig.Process):
    """It stays at version 1, as our only real broker that lacks MQTT 5."""

    MOCK = ("closetopic=no", "ackdelay=5", "v3only=1")

    def __init__(self, folder):
        files = sorted(path for path in AEDES.iterdir() if path.is_file())
        home = installed("aedes", "".join(path.read_text("utf-8")
                                          for path in files), self.install)
        self.port = rig.free_port()
        super().__init__(
            folder, "aedes",
            ["node", home / "broker.mjs", str(self.port), str(MAX_BYTES)],
            stdin=subprocess.PIPE)
        self.wait_out("ready\n", seconds=BOOT_S)

    @staticmethod
    def install(folder):
        shutil.copytree(AEDES, folder)
        subprocess.run(["npm", "ci", "--ignore-scripts"], cwd=folder,
                       check=True)

    def allow(self, filters):
        instruct(self, pattern(filters))

    def clean_up(self):
        super().clean_up()
        self.popen.stdin.close()


def instruct(broker, line):
    """Writes a line to the broker's standard input, and waits until the broker
    prints "ready" again."""
    before = broker.out().count("ready\n")
    broker.popen.stdin.write(f"{line}\n".encode())
    broker.popen.stdin.flush()
    broker.wait_out("ready\n", before + 1)
