/* SPDX-License-Identifier: MIT */
/* The sensors of a PC, as the kernel reports them. Stateless and thread-safe. */
#ifndef DEMO_SENSORS_H
#define DEMO_SENSORS_H

#include <stddef.h>

struct sensor {
    /* Identifies the row in the table `sensor`. It is also the readings' key. */
    const char *name;
    const char *unit;
    /* Raise an alarm whenever the value has grown by this much. 0 means never. */
    double alarm_every;
    /* Stores the current value and returns 1, or returns 0 if the sensor is
     * absent. */
    int (*read)(double *value);
};

/* Returns a static array of all sensors. */
const struct sensor *sensors_all(size_t *count_out);

#endif
