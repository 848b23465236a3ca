# SPDX-License-Identifier: MIT
"""The connection to the broker, on paho-mqtt 1.6 or 2."""
