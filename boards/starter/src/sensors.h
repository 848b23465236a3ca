/* SPDX-License-Identifier: MIT */
/* Turns measurements into readings and alarms.  Each function runs a transaction
 * of its own, and returns 0 on success. */
#ifndef FIRMWARE_SENSORS_H
#define FIRMWARE_SENSORS_H

#include <postbag/postbag.h>

struct sensor {
    const char *name;
    double (*measure)(void); /* returns NAN if the sensor has failed */
    const char *limit; /* the setting above which an alarm begins, or NULL */
    double hysteresis; /* the alarm ends this far below the limit */
};

/* Stores the latest value and queues a reading, or does neither. */
int sensor_record(struct postbag_writer *w, const char *device,
    const struct sensor *s, double value);

/* Queues an urgent message if an alarm begins or ends.  Otherwise it writes
 * nothing.  The alarm is stored, so a restart does not repeat it.  If the outbox is
 * full, the alarm is kept, and a later call queues it even if it has ended. */
int sensor_check_alarm(struct postbag_writer *w, const char *device,
    const struct sensor *s, double value);

#endif
