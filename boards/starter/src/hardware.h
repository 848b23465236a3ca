/* SPDX-License-Identifier: MIT */
/* The drivers.  Each is called about once a second, on a different thread and
 * outside any transaction.  So a driver may be slow, but a shared bus needs a lock. */
#ifndef FIRMWARE_HARDWARE_H
#define FIRMWARE_HARDWARE_H

double hardware_level(void);       /* in percent, or NAN */
double hardware_temperature(void); /* in degrees Celsius, or NAN */
void hardware_set_valve(int is_open);

#endif
