/* SPDX-License-Identifier: MIT */
/* See exit_limit.h. */
#include "base/exit_limit.h"

#include <stddef.h>

static uint32_t (*_Atomic request_age_ms)(void);

void postbag__exit_watch(uint32_t (*age_ms)(void))
{
    request_age_ms = age_ms;
}

int postbag__exit_is_past(enum exit_limit limit)
{
    uint32_t (*age_ms)(void) = request_age_ms;

    return age_ms != NULL && age_ms() >= (uint32_t)limit;
}
