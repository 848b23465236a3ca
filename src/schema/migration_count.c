/* SPDX-License-Identifier: MIT */
#include "schema/migration_count.h"

#include "postbag/postbag.h"

int postbag__migration_count(void)
{
    return POSTBAG_SCHEMA_VERSION;
}
