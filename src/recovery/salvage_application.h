/* SPDX-License-Identifier: MIT */
/* The salvage step that copies the application's schema and rows.  It runs
 * after Postbag's own tables are copied. */
#ifndef POSTBAG_SRC_SALVAGE_APPLICATION_H
#define POSTBAG_SRC_SALVAGE_APPLICATION_H

#include "recovery/salvage_copy.h"

POSTBAG_CHECK int postbag__salvage_application(struct salvage *s);

#endif
