/* SPDX-License-Identifier: MIT */
/*
 * A growing buffer for the columns of one row.  Rows are copied out of SQLite,
 * because no statement may be open while the transport is called.  The buffer
 * is reused for the next row.  It may move when it grows, so keep offsets, and
 * take pointers only after the last column is added.
 */
#ifndef POSTBAG_SRC_ARENA_H
#define POSTBAG_SRC_ARENA_H

#include <stddef.h>

#include "postbag/postbag.h"

struct arena {
    char *bytes;
    size_t used, size;
    int err; /* ENOMEM, kept until the next reset */
};

enum { ARENA_NONE = -1 };

void postbag__arena_reset(struct arena *a);
void postbag__arena_free(struct arena *a);
/* Adds a NUL-terminated copy and returns its offset.  Returns ARENA_NONE if
 * `bytes` is NULL or memory runs out. */
ptrdiff_t postbag__arena_add(struct arena *a, const void *bytes, size_t len);
/* Like postbag__arena_add, but leaves the `len` bytes for the caller to fill. */
ptrdiff_t postbag__arena_reserve(struct arena *a, size_t len);
/* Extend the copy that was added last. */
void postbag__arena_append(struct arena *a, const void *bytes, size_t len);
/* Returns NULL for ARENA_NONE.  The pointer is valid until the arena next
 * grows. */
char *postbag__arena_at(const struct arena *a, ptrdiff_t offset);

#endif
