/* SPDX-License-Identifier: MIT */
/* What every unit test includes. */
#ifndef POSTBAG_TEST_UNIT_H
#define POSTBAG_TEST_UNIT_H

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cases.h"
#include "postbag/postbag.h"

#define COUNT(list) (sizeof(list) / sizeof((list)[0]))

/* Selects a test's size, such as a number of rounds or rows: `large` if the
 * environment has POSTBAG_FULL, or else `small`. */
#define SIZED(small, large) (getenv("POSTBAG_FULL") ? (large) : (small))

#define assert_ok(call) assert_int_equal(call, POSTBAG_OK)
#define assert_has(text, part) assert_non_null(strstr(text, part))

#endif
