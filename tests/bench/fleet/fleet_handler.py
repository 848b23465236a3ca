# SPDX-License-Identifier: MIT
"""The benchmark's handler. It stores each message, and sleeps so that its
worker commits READINGS_PER_S readings a second."""
import os
import time

READING_S = 1 / float(os.environ["READINGS_PER_S"])
CREDIT_S = 0.05  # The next sleeps make up for one that was this much too long.
due = 0


def handle(db, message):
    global due
    kind = message.topic.split("/")[2]
    db.execute("INSERT INTO arrival VALUES (%s, %s, %s)",
               (message.gateway, kind, float(message.payload)))
    if kind == "stall":
        time.sleep(float(message.payload))
    if kind == "data":
        now = time.monotonic()
        due = max(due, now - CREDIT_S) + READING_S
        time.sleep(max(due - now, 0))
