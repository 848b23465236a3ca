/* SPDX-License-Identifier: MIT */
/* How tools open a database: for admin.h, care.h and prepare.h. */
#ifndef POSTBAG_ADMIN_CONFIG_H
#define POSTBAG_ADMIN_CONFIG_H

#include "postbag/port.h"

#ifdef __cplusplus
extern "C" {
#endif

/* For postbag_admin_open, and for what needs no admin. */
struct postbag_admin_config {
    size_t struct_size;
    /* path of the application's database, never a URI; copied */
    const char *db_path;
    /* borrowed until postbag_admin_close */
    const struct postbag_port *port;
    /* 0: only look; 1: change things, too */
    unsigned writable;
    /* longest wait for a lock; 0: 5000 ms */
    uint32_t busy_ms;
    /* not 0: as the engine's option of this name (options.h), also to look
       only: other processes are kept out until the close, and the open is
       EBUSY while one has the database.  Beside an engine of this process that
       has the option, set it */
    uint32_t single_process;
    /* not 0: as the engine's option of this name */
    uint32_t sector_padding;
    /* for postbag_admin_init: a new database gets pages of this size, and an
       old one must have them, else EINVAL; a power of two in 512..65536;
       0: any, and SQLite's default in a new one */
    size_t page_bytes;
};

#ifdef __cplusplus
}
#endif
#endif
