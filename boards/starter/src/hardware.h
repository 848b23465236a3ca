/* SPDX-License-Identifier: MIT */
/* The drivers.  Any thread may call them.  They may be slow, so call them outside
 * any transaction or handler.  They hold no lock when they return. */
#ifndef FIRMWARE_HARDWARE_H
#define FIRMWARE_HARDWARE_H

double hardware_level(void);       /* in percent, or NAN */
double hardware_temperature(void); /* in degrees Celsius, or NAN */
void hardware_set_valve(int is_open);

#endif
