/* SPDX-License-Identifier: MIT */
/* See migrations.h.  The one file of the library that knows which version it
 * is: the tests make the next version by putting another in its place. */
#include "schema/migrations.h"

#include "schema/ddl.h"

static const struct migration migrations[POSTBAG_SCHEMA_VERSION] = {
    {.expand = postbag__schema_create}, /* from nothing: no further step */
};

int postbag__migration_count(void)
{
    return POSTBAG_SCHEMA_VERSION;
}

const struct migration *postbag__migration(int64_t to)
{
    return &migrations[to - 1];
}
