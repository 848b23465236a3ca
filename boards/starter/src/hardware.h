/* SPDX-License-Identifier: MIT */
/* The drivers.  Any thread may call them.
 *
 * Never begin a transaction while you hold something that a handler waits for.  A
 * handler has the write lock already, so each would wait for the other.  That is why
 * these functions release their locks before they return, and never use Postbag. */
#ifndef FIRMWARE_HARDWARE_H
#define FIRMWARE_HARDWARE_H

/* These may be slow, so call them outside any transaction or handler. */
double hardware_level(void);               /* in percent, or NAN */
double hardware_temperature(void);         /* in degrees Celsius, or NAN */
double hardware_measure_loss(int seconds); /* in percent, or NAN */
void hardware_set_valve(int is_open);

/* Returns the last result of hardware_level() at once, so a handler may call it. */
double hardware_last_level(void);

#endif
