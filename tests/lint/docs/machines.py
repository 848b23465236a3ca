# SPDX-License-Identifier: MIT
"""Boots Debian machines in systemd-nspawn, on a network of their own."""
import os
import shutil
import signal
import subprocess
import sys
import uuid
from pathlib import Path

import pages
import rig
from reader import Reader

DEBIAN = Path(pages.ROOT, "build/machines/debian")
SOURCE = "/path/to/postbag"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin"
WAIT_S = 180


def host(*command):
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def isolate(packages):
    """Installs Debian with these packages, unless an earlier run has.  Then
    restarts this program in namespaces, so that it leaves no process, mount or
    network device behind."""
    if os.getpid() == 1:
        host("mount", "-t", "tmpfs", "tmpfs", "/run")
        host("ip", "link", "set", "lo", "up")
        host("ip", "link", "add", "switch", "up", "type", "bridge")
        return
    wanted = ",".join(sorted({"systemd", "systemd-sysv", "dbus", *packages}))
    stamp = DEBIAN / "packages"
    if not stamp.exists() or stamp.read_text() != wanted:
        host("rm", "-rf", "--one-file-system", DEBIAN)
        host(f"{pages.ROOT}/tests/support/bootstrap", DEBIAN,
             f"--include={wanted}")
        stamp.write_text(wanted)
    os.execvp("unshare", ["unshare", "--net", "--pid", "--mount-proc",
                          "--kill-child", sys.executable, "-B", *sys.argv])


def new_cgroups():
    """Returns a new control group below ours in each of systemd's hierarchies.
    Machines in the same group would stop each other's services."""
    ours = dict(line.split(":", 2)[1:] for line
                in Path("/proc/self/cgroup").read_text().splitlines())
    # systemd-nspawn expects the same name in all hierarchies.
    name = f"postbag-{uuid.uuid4().hex}"
    groups = [Path(mount + ours[kind], name)
              for kind, mount in (("", "/sys/fs/cgroup"),
                                  ("", "/sys/fs/cgroup/unified"),
                                  ("name=systemd", "/sys/fs/cgroup/systemd"))
              if Path(mount, "cgroup.procs").exists()]
    for group in groups:
        group.mkdir()
    return groups


class Shell(Reader):
    """Root's shell on a machine."""

    def save(self, name, text):
        code, said = self.type(f"cat >{name} <<'SAVED'\n{text}SAVED")
        assert code == 0, said

    def hang_up(self):
        """A kill would leave an orphan, for which the machine would wait."""
        self.shell.communicate(timeout=WAIT_S)

    def output(self, command):
        code, said = self.type(command)
        assert code == 0, f"{command}: {said}"
        return said.strip()


class Machine:
    """A new Debian in the folder `root`.  `shell` exists while it runs.
    With `original`, its disk is a copy of that stopped machine's."""

    def __init__(self, folder, address, hosts, original=None):
        self.folder = Path(folder)
        self.name, self.root = self.folder.name, self.folder / "root"
        self.nspawn = self.shell = self.init = None
        self.cgroups = []
        for part in "root", "upper", "work":
            (self.folder / part).mkdir(parents=True)
        if original:
            host("cp", "-aT", original.folder / "upper", self.folder / "upper")
        host("mount", "-t", "overlay", "overlay", self.root, "-o",
             f"lowerdir={DEBIAN},upperdir={folder}/upper,"
             f"workdir={folder}/work")
        (self.root / "etc/machine-id").write_text("")
        (self.root / "etc/hostname").write_text(f"{self.name}\n")
        (self.root / "etc/resolv.conf").write_text("")
        (self.root / "etc/hosts").write_text(
            f"127.0.0.1 localhost {self.name}\n{hosts}\n")
        # A successor gets the same MAC address, so ARP caches stay valid.
        mac = f"02:00:00:00:00:{int(address.split('.')[-1]):02x}"
        for words in (f"netns add {self.name}",
                      f"link add name {self.name} up master switch type veth"
                      f" peer eth0 address {mac} netns {self.name}",
                      f"-n {self.name} address add {address}/24 dev eth0",
                      f"-n {self.name} link set eth0 up",
                      f"-n {self.name} link set lo up"):
            host("ip", *words.split())

    def join_cgroups(self):
        for group in self.cgroups:
            Path(group, "cgroup.procs").write_text("0")

    def find_init(self):
        if self.nspawn.poll() is not None:
            raise AssertionError((self.folder / "console").read_text())
        pid = subprocess.getoutput(f"pgrep -x -P {self.nspawn.pid} systemd")
        return Path(f"/proc/{pid}/root/run/systemd/private").exists() and pid

    def boot(self):
        self.cgroups = new_cgroups()
        with open(self.folder / "console", "wb") as console:
            self.nspawn = subprocess.Popen(
                ["systemd-nspawn", "--boot", "--directory", self.root,
                 "--machine", self.name, "--register=no", "--keep-unit",
                 "--link-journal=no", "--resolv-conf=off",
                 f"--network-namespace-path=/run/netns/{self.name}",
                 f"--bind-ro={pages.ROOT}/port:{SOURCE}/port"],
                stdin=subprocess.DEVNULL, stdout=console, stderr=console,
                preexec_fn=self.join_cgroups)
        self.init = rig.wait_for(self.find_init, "systemd", WAIT_S)
        self.shell = Shell(
            self.folder, "/usr/bin/postbag", {SOURCE: SOURCE}, wait_s=WAIT_S,
            launcher=["nsenter", "--all", "--target", self.init, "env", "-i",
                      "-C", "/root", "HOME=/root", f"PATH={PATH}",
                      "PIP_NO_INDEX=1"])
        self.shell.until("systemctl is-active multi-user.target", "active")

    def stop(self, number):
        """Sends systemd a signal, and waits until the machine is off."""
        if self.shell:
            self.shell.hang_up()
        if self.init:
            os.kill(int(self.init), number)
        elif self.nspawn:
            self.nspawn.kill()
        if self.nspawn:
            self.nspawn.wait(WAIT_S)
        self.nspawn = self.shell = self.init = None
        while self.cgroups:
            host("find", self.cgroups.pop(), "-type", "d", "-delete")

    def reboot(self):
        self.stop(signal.SIGRTMIN + 4)  # an orderly shutdown
        self.boot()

    def crash(self):
        self.stop(signal.SIGKILL)

    def remove(self):
        if self.root.exists():
            host("ip", "link", "delete", self.name)
            self.crash()
            host("ip", "netns", "delete", self.name)
            host("umount", self.root)
            shutil.rmtree(self.folder)

    def take(self, other, *paths):
        """Copies files from another machine to root's home."""
        for path in paths:
            shutil.copy(other.root / path, self.root / "root")
