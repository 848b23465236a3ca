/* SPDX-License-Identifier: MIT */
/* Parses times, and reads the clocks. */
#ifndef POSTBAG_CLI_WHEN_H
#define POSTBAG_CLI_WHEN_H

#include <stdint.h>

/* Parse an RFC 3339 time, or a date alone, which means midnight UTC.  *ms
 * counts from 1970 and is negative for earlier times.  Returns 0, or -1 if the
 * text is neither. */
int when_read(const char *text, int64_t *ms);

/* The wall clock counts from 1970, and the boot clock from the boot. */
int64_t when_wall_ms(void);
int64_t when_boot_ms(void);
int64_t when_boot_us(void);
/* Whether the wall clock has been set, and whether a service such as NTP keeps
 * it synchronized. */
int when_is_set(void);
int when_is_synchronized(void);

#endif
