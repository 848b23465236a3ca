/* SPDX-License-Identifier: MIT */
/*
 * What a service manager wants to hear: sd_notify(3), which is one datagram to
 * the socket that NOTIFY_SOCKET names, and needs no library.
 */
#ifndef POSTBAG_CLI_NOTIFY_H
#define POSTBAG_CLI_NOTIFY_H

/* "READY=1", "STOPPING=1", ...  0: said, or nobody wants to know; -1: errno. */
int notify(const char *text);

/* How often it wants to hear WATCHDOG=1, half of that; -1: not at all. */
int notify_watchdog_ms(void);

/* While the main thread waits for programs, the threads that supervise them
 * feed the watchdog.  Each program has a time limit, so a hang still shows. */
void notify_set_waiting(int is_waiting);
/* Any thread, often.  Sends WATCHDOG=1 if the main thread waits and it is due. */
void notify_program_runs(void);

#endif
