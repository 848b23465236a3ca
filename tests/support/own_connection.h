/* SPDX-License-Identifier: MIT */
/* Opens an application's SQLite connection with the settings that the engine's
 * options sector_padding and single_process require. */
#ifndef POSTBAG_TEST_OWN_CONNECTION_H
#define POSTBAG_TEST_OWN_CONNECTION_H

#include <sqlite3.h>
#include <stdio.h>

#include "postbag/postbag.h"

/* Opens c->db_path as an application must for these engine options. Returns
 * SQLite's result code. */
static inline int own_connection(const struct postbag_config *c, sqlite3 **out)
{
    char padded[512];

    (void)snprintf(padded, sizeof(padded), "file:%s?psow=0", c->db_path);
    return sqlite3_open_v2(c->sector_padding ? padded : c->db_path, out,
        SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_URI,
        c->single_process ? "unix-excl" : NULL);
}

#endif
