/* SPDX-License-Identifier: MIT */
/* SQLite's own checks: the pages of the whole file, and the rows and indexes of
 * our tables. */
#ifndef POSTBAG_SRC_VERIFY_FILE_H
#define POSTBAG_SRC_VERIFY_FILE_H

#include "recovery/verify_rule.h"

POSTBAG_CHECK int postbag__verify_file(
    struct db *db, const struct postbag_verify *v);

#endif
