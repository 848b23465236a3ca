/* SPDX-License-Identifier: MIT */
/* The minimum of two numbers. */
#ifndef POSTBAG_SRC_BASE_LESSER_H
#define POSTBAG_SRC_BASE_LESSER_H

#include <stdint.h>

static inline int64_t lesser(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

#endif
