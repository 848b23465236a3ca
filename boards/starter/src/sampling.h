/* SPDX-License-Identifier: MIT */
/* One thread for each sensor.  It checks for an alarm every second, and records a
 * reading at the start and every interval_s. */
#ifndef FIRMWARE_SAMPLING_H
#define FIRMWARE_SAMPLING_H

#include <postbag/app.h>

/* Returns 0 on success.  Call sampling_stop() also after a failure. */
int sampling_start(struct postbag_app *app);

/* Returns 1 if every sensor has measured, even NAN, since this last returned 1. */
int sampling_has_progressed(void);

/* Returns when all threads have ended. */
void sampling_stop(void);

#endif
