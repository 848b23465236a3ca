/* SPDX-License-Identifier: MIT */
/*
 * Computes the path of the relay's state file.  The result depends only on the
 * arguments, so the relay that writes the file and the tools that read it always
 * agree.  Any thread may call it.
 */
#include "base/state_path.h"

#include <stdio.h>
#include <string.h>

#include "base/hash.h"

static int is_plain(char c)
{
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
           (c >= '0' && c <= '9') || c == '_' || c == '.' || c == '-';
}

int postbag__state_path(const char *run_dir, const char *db_path,
    const char *dest, char *out, size_t size)
{
    int len = snprintf(out, size, "%s/%016llx-%s.state", run_dir,
        (unsigned long long)hash_bytes(HASH_START, db_path, strlen(db_path)),
        dest);

    if (len < 0 || (size_t)len >= size)
        return POSTBAG_ETOOBIG;
    for (char *c = out + strlen(run_dir) + 1; *c != '\0'; c++)
        if (!is_plain(*c))
            *c = '_';
    return POSTBAG_OK;
}
