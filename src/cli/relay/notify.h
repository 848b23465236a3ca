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

/* The interval for WATCHDOG=1: half the watchdog's timeout, or -1 if it is
 * off. */
int notify_watchdog_ms(void);

/* While the main thread waits for programs, the threads that supervise them
 * feed the watchdog.  Each program has a time limit, so a hang still shows. */
void notify_set_waiting(int is_waiting);
/* Send WATCHDOG=1 if it is due and the main thread is waiting.  Any thread may
 * call this, and often. */
void notify_program_runs(void);

#endif
