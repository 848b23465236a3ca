/* SPDX-License-Identifier: MIT */
/* The minimum and the maximum of two numbers. */
#ifndef POSTBAG_SRC_BASE_LESSER_H
#define POSTBAG_SRC_BASE_LESSER_H

#include <stdint.h>

static inline int64_t lesser(int64_t a, int64_t b)
{
    return a < b ? a : b;
}

static inline int64_t greater(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

#endif
