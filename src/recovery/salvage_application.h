/* SPDX-License-Identifier: MIT */
/* Copies the application's schema and rows, after ours. */
#ifndef POSTBAG_SRC_SALVAGE_APPLICATION_H
#define POSTBAG_SRC_SALVAGE_APPLICATION_H

#include "recovery/salvage_copy.h"

POSTBAG_CHECK int postbag__salvage_application(struct salvage *s);

#endif
