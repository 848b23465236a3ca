/* SPDX-License-Identifier: MIT */
/* Offsets and sizes from SQLite's "Database File Format". */
#ifndef POSTBAG_SRC_DB_FILE_FORMAT_H
#define POSTBAG_SRC_DB_FILE_FORMAT_H

#include <stdint.h>

#define FORMAT_MAGIC "SQLite format 3"

enum {
    FORMAT_PAGE_SIZE_AT = 16, /* two bytes, in which 1 stands for 65536 */
    /* The freelist's first page number, followed by its page count. */
    FORMAT_FREELIST_AT = 32,
    FORMAT_LARGEST_ROOT_AT = 52,
    FORMAT_INCREMENTAL_AT = 64,
    FORMAT_WRITER_VERSION_AT = 96,
    FORMAT_HEADER_BYTES = 100,
    FORMAT_WAL_PAGE_SIZE_AT = 8,
    FORMAT_WAL_HEADER_BYTES = 32,
    FORMAT_FRAME_HEADER_BYTES =
        24 /* a frame header starts with the page number */
};

static inline uint32_t postbag__format_u32(const unsigned char *at)
{
    return (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 |
           (uint32_t)at[2] << 8 | at[3];
}

#endif
