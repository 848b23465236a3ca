# SPDX-License-Identifier: MIT
"""Sets a gateway up with `postbag setup --remote`, and reads the file that it
writes.  A run changes only that file's addresses, times and sizes, so a change
of the command reaches the checker."""
import configparser
import contextlib
import re
import sqlite3
import subprocess

import options

NAME = "checked"
UNITS_S = {"s": 1, "m": 60, "h": 3600, "d": 86400}
# A run outlives this value of keep_s.
SHORT_KEEP_S = 3
# Each seed picks one value of each option.  None leaves it as it was written.
TIMES_AND_SIZES = {
    "ack_delay_ms": (200, 1500),
    "bulk_rate": (400, 2000),
    "keep_s": (None, SHORT_KEEP_S),
    "max_bytes": (None, None, 20000, 200000),
    "start_jitter_ms": (50,),
}


def draw(rng):
    drawn = {name: rng.choice(values)
             for name, values in TIMES_AND_SIZES.items()}
    return {name: value for name, value in drawn.items() if value}


def _value(key, text):
    if key.endswith("_s") and re.fullmatch(r"\d+[smhd]", text):
        return int(text[:-1]) * UNITS_S[text[-1]]
    # The checker's topics have no level for the gateway's name.
    return int(text) if text.isdigit() else text.replace(f"gw/{NAME}/", "gw/")


def create(command, gateway):
    """Creates the gateway's database.  Returns the file's settings, in the
    form that options.ini takes."""
    path = gateway.disk + ".setup.ini"
    done = subprocess.run(
        [command, "setup", "mqtt://127.0.0.1:1", "--offline", "--remote",
         f"--name={NAME}", f"--db={gateway.path}", f"--config={path}"],
        capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    # Until a relay starts, the stored prefix has the gateway's name.
    with contextlib.closing(sqlite3.connect(gateway.path)) as db:
        db.execute("DROP TRIGGER IF EXISTS outbox_prefixes_6D61696E")
    written = configparser.ConfigParser(interpolation=None)
    written.read(path, "utf-8")
    return {f"{section}.{key}".removeprefix("postbag."): _value(key, text)
            for section in written for key, text in written[section].items()}


def split(settings):
    """Returns the options for every relay, and those for the first one only,
    which reports the health and gets the commands.  Both omit the timers that
    every run shortens."""
    first = {name: value for name, value in settings.items()
             if name.startswith(("consumer ", "health_", "reply_topics"))}
    omitted = {*first, *options.TIMERS, "receipt_s"}
    return {name: value for name, value in settings.items()
            if name not in omitted}, first
