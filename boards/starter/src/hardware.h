/* SPDX-License-Identifier: MIT */
/* The drivers.  Any thread may call them.  They may be slow, so call them outside
 * any transaction or handler.  They hold no lock when they return. */
#ifndef FIRMWARE_HARDWARE_H
#define FIRMWARE_HARDWARE_H

#include <stdatomic.h>

/* Claims the hardware for this process, until it ends.  Call it before any other
 * driver.  Returns 0 on success, and otherwise logs the cause. */
int hardware_claim(void);

double hardware_level(void);       /* in percent, or NAN */
double hardware_temperature(void); /* in degrees Celsius, or NAN */
void hardware_set_valve(int is_open);

/* Runs the motor for one dose.  Returns 0 if it has delivered the whole amount.
 * It must give up after a time limit, and as soon as *must_stop is set.  The motor
 * is off when it returns.  It holds no lock while it waits, so other drivers work. */
int hardware_dose(int litres, const atomic_int *must_stop);
void hardware_stop_dose(void); /* turns the motor off */

#endif
