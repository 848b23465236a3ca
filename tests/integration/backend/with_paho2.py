# SPDX-License-Identifier: MIT
"""Runs a test of the back end with paho-mqtt 2, which Debian 12 lacks. Only
with that version does the worker decide when to acknowledge a message.

    with_paho2.py SCRIPT [CLASS ...]

Unless Python has that version, it is installed into the build folder, by
micromamba if that is there, and otherwise by pip.
"""
import compileall
import fcntl
import os
import shutil
import subprocess
import sys
from pathlib import Path

import backend  # noqa: F401
from postbag_backend.mqtt.broker import CAN_DELAY_ACKS

PACKAGE = "paho-mqtt>=2,<3"
ASK = "from paho.mqtt.client import Client; Client.ack"


def install(folder):
    """Returns the folder to add to PYTHONPATH."""
    done = folder / "complete"
    if not done.exists():
        shutil.rmtree(folder, ignore_errors=True)
        subprocess.run(
            ["micromamba", "create", "--quiet", "--yes", "--no-deps",
             "--prefix", folder, "--override-channels", "--channel",
             "conda-forge", PACKAGE] if shutil.which("micromamba") else
            [sys.executable, "-m", "pip", "install", "--no-deps", "--target",
             folder, PACKAGE], check=True)
        done.touch()
    package = next(folder.rglob("paho/mqtt/client.py")).parents[1]
    compileall.compile_dir(package, quiet=1)
    return package.parent


if __name__ == "__main__":
    if not CAN_DELAY_ACKS:
        build = Path(os.environ["POSTBAG_BUILD"])
        with open(build / "paho2.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            os.environ["PYTHONPATH"] += f":{install(build / 'paho2')}"
        subprocess.run([sys.executable, "-c", ASK], check=True)
    os.execv(sys.executable, [sys.executable, *sys.argv[1:]])
