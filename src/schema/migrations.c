/* SPDX-License-Identifier: MIT */
/* Only this file and migration_count.c know the library's schema version: the
 * tests make the next version by replacing both. */
#include "schema/migrations.h"

#include "schema/ddl.h"

static const struct migration migrations[POSTBAG_SCHEMA_VERSION] = {
    {.expand = postbag__schema_create}, /* from nothing: no further step */
};

const struct migration *postbag__migration(int64_t to)
{
    return &migrations[to - 1];
}
