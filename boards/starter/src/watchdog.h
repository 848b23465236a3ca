/* SPDX-License-Identifier: MIT */
/* Lets systemd restart a firmware that hangs.  The service file sets the timeout. */
#ifndef FIRMWARE_WATCHDOG_H
#define FIRMWARE_WATCHDOG_H

#include <postbag/app.h>

/* Tells systemd that the firmware has started, which also starts the watchdog. */
void watchdog_start(void);

/* Feeds the watchdog if the firmware can get the write lock and the relay's thread
 * runs.  Call it from the main loop, outside any transaction. */
void watchdog_feed(struct postbag_app *app);

#endif
