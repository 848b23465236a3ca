/* SPDX-License-Identifier: MIT */
/*
 * Notifies the service manager as sd_notify(3) does, without the library.  A
 * notification is one datagram to the socket that NOTIFY_SOCKET names.
 */
#ifndef POSTBAG_CLI_NOTIFY_H
#define POSTBAG_CLI_NOTIFY_H

/* Send a state such as "READY=1" or "STOPPING=1".  Returns 0 if it was sent or
 * NOTIFY_SOCKET is unset, and otherwise -1 with errno set. */
int notify(const char *text);

/* Return how often to send WATCHDOG=1, which is half the watchdog's timeout.
 * Returns -1 if the watchdog is off. */
int notify_watchdog_ms(void);

/* Say whether the main thread is waiting for consumers' `exec` programs to end.
 * While it waits, the threads that run those programs send WATCHDOG=1 in its
 * place.  Each program has a time limit, so the watchdog still detects a
 * hang. */
void notify_set_waiting(int is_waiting);
/* A thread that runs an `exec` program calls this, as often as it likes.  It
 * sends WATCHDOG=1 if that is due and notify_set_waiting(1) is in effect. */
void notify_program_runs(void);

#endif
