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

/* Return the interval at which to send WATCHDOG=1: half the watchdog's timeout.
 * Returns -1 if the watchdog is off. */
int notify_watchdog_ms(void);

/* Call this with 1 before the main thread waits for the consumers' `exec` programs
 * to end, and with 0 afterwards.  The main thread cannot send WATCHDOG=1 during
 * that wait, so the threads that run the programs send it instead.  Every program
 * has a time limit, so a hung program cannot keep the watchdog satisfied for
 * ever. */
void notify_set_waiting(int is_waiting);
/* Send WATCHDOG=1 if one is due and notify_set_waiting(1) is in effect.  A thread
 * calls this while it runs an `exec` program, as often as it likes. */
void notify_program_runs(void);

#endif
