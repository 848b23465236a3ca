# SPDX-License-Identifier: MIT
"""Boots an image of ./make-image in qemu, and runs shell commands in it."""
import shlex
import socket
import subprocess
import time
import uuid
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Self

# Generous, because the host may be busy.
TIMEOUT_S = 600
# The guest knows this address as "broker".  It is the only one that answers.
BROKER = "10.0.2.100"
MACHINES = {
    "armhf": ("qemu-system-arm -M virt,highmem=off -cpu cortex-a15",
              "ttyAMA0"),
    "amd64": ("qemu-system-x86_64 -M pc", "ttyS0"),
    "mipsel": ("qemu-system-mipsel -M malta -cpu 24Kf", "ttyS0"),
}


class Failure(Exception):
    """The run cannot continue; the text says why."""


def wait_for(what: str, condition: Callable[[], object],
             seconds: float = TIMEOUT_S) -> None:
    end = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > end:
            raise Failure(f"timeout after {seconds} s: {what}")
        time.sleep(0.5)


def drive(file: object, options: str = "") -> list[str]:
    name = f"d{uuid.uuid4().hex[:8]}"
    path = str(file).replace(",", ",,")
    return ["-drive", f"id={name},if=none,format=raw,file={path}{options}",
            "-device", f"virtio-blk-pci,drive={name}"]


class Guest:
    """One boot: one emulated CPU, 256 MB, and a clock that starts in 1970.

    image    the folder that ./make-image has filled
    disk     /dev/vdb: a file, or anything else that qemu's file= accepts
    data     its file system, to be mounted on /data, or "none"
    ports    {port of "broker" in the guest: port on the host's loopback}
    systemd  False starts nothing but the shell, which is much faster
    console  the file to which the guest's console is appended
    extra    more arguments for qemu
    """

    def __init__(self, cpu: str, image: Path, *, disk: Path | str,
                 console: Path, ports: Mapping[int, int], data: str = "ext4",
                 systemd: bool = True, extra: Sequence[str] = ()) -> None:
        machine, tty = MACHINES[cpu]
        init = "/lib/systemd/systemd" if systemd else "/usr/sbin/control"
        forwards = "".join(
            f",guestfwd=tcp:{BROKER}:{inside}"
            f"-cmd:socat - TCP:127.0.0.1:{outside}"
            for inside, outside in ports.items())
        self.shell, shell = socket.socketpair()
        self.monitor, monitor = socket.socketpair()
        self.shell.settimeout(TIMEOUT_S)
        self.output = self.shell.makefile(errors="replace", encoding="utf-8")
        self.console = console
        command = [
            *machine.split(), "-accel", "tcg", "-smp", "1", "-m", "256",
            "-nodefaults", "-display", "none", "-no-reboot",
            "-rtc", "base=1970-01-01T00:00:10",
            "-kernel", str(image / "vmlinuz"),
            "-initrd", str(image / "initrd"),
            "-append", f"console={tty} quiet panic=-1 mitigations=off"
            f" cryptomgr.notests data={data} next={init}",
            "-serial", "stdio",
            *drive(image / "root.img", ",readonly=on"), *drive(disk),
            "-netdev", f"user,id=net,restrict=on,ipv6=off{forwards}",
            "-device", "virtio-net-pci,netdev=net,romfile=",
            # On Malta, only these two slots and four more have an interrupt.
            "-device", "virtio-rng-pci,addr=0b.0",
            "-device", "virtio-serial-pci,addr=0c.0",
            "-chardev", f"socket,id=shell,fd={shell.fileno()}",
            "-device", "virtserialport,chardev=shell",
            "-chardev", f"socket,id=monitor,fd={monitor.fileno()}",
            "-mon", "monitor", *extra]
        with shell, monitor, open(console, "ab") as log:
            self.qemu = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                pass_fds=(shell.fileno(), monitor.fileno()))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.cut_power()

    def attempt(self, script: str) -> tuple[int, str]:
        """Run `sh -e` as root; returns the exit code, and stdout with stderr.

        The first call waits for the boot.  Redirect the output of a background
        job, or it appears in later results.
        """
        mark = uuid.uuid4().hex
        line = f"sh -ec {shlex.quote(script)} </dev/null; echo {mark} $?\n"
        text = ""
        try:
            self.shell.sendall(line.encode())
            for line in self.output:
                text += line
                if mark in line:
                    text, code = text.split(mark)
                    return int(code), text.strip()
        except OSError as error:
            text += str(error)
        raise Failure(f"no answer to `{script}`, see {self.console}: {text}")

    def run(self, script: str) -> str:
        """Like attempt(), for a script that must succeed."""
        code, text = self.attempt(script)
        if code != 0:
            raise Failure(f"`{script}` exited with {code}: {text}")
        return text

    def set_link(self, is_up: bool) -> None:
        """Plug or pull the network cable."""
        self.monitor.sendall(b"set_link net on\n" if is_up
                             else b"set_link net off\n")

    def cut_power(self) -> None:
        """The guest's page cache is lost; what reached the disk stays."""
        self.qemu.kill()
        self.qemu.wait()
        self.output.close()
        self.shell.close()
        self.monitor.close()
