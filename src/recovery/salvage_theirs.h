/* SPDX-License-Identifier: MIT */
/* Copies the application's schema and rows, after ours. */
#ifndef POSTBAG_SRC_SALVAGE_THEIRS_H
#define POSTBAG_SRC_SALVAGE_THEIRS_H

#include "recovery/salvage_copy.h"

POSTBAG_CHECK int postbag__salvage_theirs(struct salvage *s);

#endif
