/* SPDX-License-Identifier: MIT */
/* Checks the definitions of our tables and triggers. */
#ifndef POSTBAG_SRC_VERIFY_SCHEMA_H
#define POSTBAG_SRC_VERIFY_SCHEMA_H

#include "recovery/verify_rule.h"

POSTBAG_CHECK int postbag__verify_schema(
    struct db *db, const struct postbag_verify *v);

#endif
