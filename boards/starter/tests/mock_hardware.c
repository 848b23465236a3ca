/* SPDX-License-Identifier: MIT */
/* Mocks of the drivers that commands call.  A test sets each result with
 * will_return(), and any other call fails it. */
#include "fixture.h"
#include "hardware.h"

double hardware_last_level(void)
{
    return mock_type(int);
}

double hardware_measure_loss(int seconds)
{
    return seconds * mock_type(int);
}
