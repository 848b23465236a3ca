/* SPDX-License-Identifier: MIT */
/* A mock of a tank, which is nearly full while its valve is open.  Replace this
 * file with your drivers. */
#include "hardware.h"

#include <stdatomic.h>

static atomic_int is_filling;

double hardware_level(void)
{
    return is_filling ? 95 : 50;
}

double hardware_temperature(void)
{
    return 21.5;
}

void hardware_set_valve(int is_open)
{
    is_filling = is_open;
}
