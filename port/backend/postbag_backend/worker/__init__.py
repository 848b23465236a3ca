# SPDX-License-Identifier: MIT
"""Receives messages, commits them, and only then acknowledges them.

What follows each kind of failure, and where that is decided:

- A message is malformed or beyond a limit. It is a dead letter. No handler
  sees it, and its id is not claimed (protocol/wire.py).
- paho refuses a packet. The worker reconnects. If that packet blocks its
  session, it fetches it on MQTT 3.1.1, as a dead letter (rescue.py).
- The connection is lost, or a packet does not fit into memory. The worker
  commits what it has, and reconnects. The session or the receipts bring back
  the rest (loop.py).
- The database is unavailable. The worker waits, and acknowledges nothing. The
  database may return as an older copy (intake.py).
- The database fails during a handler, as by a deadlock. Each arrival of the
  group gets its own transaction. One that fails there three times, or six at a
  locked table, is postponed. It never becomes dead that way (intake.py).
- The handler raises `RetryLater`. The message is postponed, for a time that
  doubles from a second to an hour (store/postponed.py).
- The handler raises anything else. The message is dead. If earlier handlers of
  the group had effects, those commit first, and it gets another attempt
  (intake.py).
- The handler raises while the worker stops. The message is postponed, since
  the stop may be the cause (writer.py).
- The commit fails, and no message is known as the cause. The group is halved
  until one arrival fails alone (intake.py).
- The handler exceeds `--handler-timeout`. A signal interrupts it. If the
  signal has no effect, the process ends (watchdog.py).
- The process ends in a handler. Workers note each group before they run it, to
  find the suspect (crashes.py).
- One gateway has two slow failures in close succession, or a second message
  that ends the process. The gateway is paused, and its messages are held:
  postponed without an attempt (store/pauses.py).
- A message's predecessor has not arrived. The message is ignored, and its
  gateway sends both again (store/predecessors.py).
- An earlier message of the same key and priority is postponed. The message is
  held until that one is applied or dead (store/lanes.py).

The loop's periodic work reads the postponed messages that are due, and the
dead letters that are marked for a retry. They enter the intake as arrivals
again, and skip the claim. A malformed one is first decoded again.
"""
