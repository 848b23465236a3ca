# SPDX-License-Identifier: MIT
"""Runs a frozen copy of the back-end script of releases 0.2.0 and 0.3.0.

The script was written for paho-mqtt 1.6. In paho-mqtt 2, Client() needs an
extra first argument, which this wrapper supplies.
"""
import functools
import runpy
import sys
from pathlib import Path

import paho.mqtt.client as mqtt

FROZEN = Path(__file__).resolve().parent / "0.2.0" / "consumer"

if hasattr(mqtt, "CallbackAPIVersion"):
    mqtt.Client.__init__ = functools.partialmethod(
        mqtt.Client.__init__, mqtt.CallbackAPIVersion.VERSION2)
sys.path[0] = str(FROZEN)
runpy.run_path(str(FROZEN / "consumer_sqlite.py"), run_name="__main__")
