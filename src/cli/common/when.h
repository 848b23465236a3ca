/* SPDX-License-Identifier: MIT */
/* Times that people and scripts write, and what the clocks say. */
#ifndef POSTBAG_CLI_WHEN_H
#define POSTBAG_CLI_WHEN_H

#include <stdint.h>

/* RFC 3339, or a date alone, which is its first moment in UTC; in ms since
 * 1970, before it negative.  -1: it is neither. */
int when_read(const char *text, int64_t *ms);

/* Since 1970; since boot. */
int64_t when_wall_ms(void);
int64_t when_boot_ms(void);
int64_t when_boot_us(void);
/* Was the wall clock ever set?  Does something (NTP) keep it right? */
int when_is_set(void);
int when_is_synchronized(void);

#endif
