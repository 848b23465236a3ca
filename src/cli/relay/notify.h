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

/* Call this with 1 when the main thread starts to wait for the consumers' `exec`
 * programs to end, and with 0 afterwards.  During that wait, the threads that run
 * those programs send WATCHDOG=1 instead of the main thread.  This cannot hide a
 * hang for long, because each program has a time limit. */
void notify_set_waiting(int is_waiting);
/* A thread that runs an `exec` program calls this, as often as it likes.  It
 * sends WATCHDOG=1 if that is due and notify_set_waiting(1) is in effect. */
void notify_program_runs(void);

#endif
