/* SPDX-License-Identifier: MIT */
/* Checks a disk image against the conditions in outbox_cut.h. `ctx` points to a
 * struct outbox_cut. */
#ifndef POSTBAG_TESTS_OUTBOX_LOOK_H
#define POSTBAG_TESTS_OUTBOX_LOOK_H

#include "power_cut.h"

enum finding outbox_check_image(void *ctx, unsigned depth);

#endif
