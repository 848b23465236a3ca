/* SPDX-License-Identifier: MIT */
/* Implements arena.h.  The buffer grows by doubling.  If there is no memory for
 * that, the contents stay valid, and the error is stored in the field `err`. */
#include "base/arena.h"

#include <string.h>

#include "base/mem.h"

enum { FIRST_SIZE = 4096, KEPT_SIZE = 256 * 1024 };

/* Empties the arena.  If the buffer is much larger than its last contents, it is
 * freed, so that one large message does not tie up memory for ever. */
void postbag__arena_reset(struct arena *a)
{
    if (a->size > KEPT_SIZE && a->used > 0 && a->used < a->size / 4)
        postbag__arena_free(a);
    a->used = 0;
    a->err = POSTBAG_OK;
}

void postbag__arena_free(struct arena *a)
{
    postbag__free(a->bytes);
    memset(a, 0, sizeof(*a));
}

static int make_room(struct arena *a, size_t len)
{
    size_t size = a->size == 0 ? FIRST_SIZE : a->size;
    char *bytes;

    while (size - a->used < len)
        size *= 2;
    if (size == a->size)
        return POSTBAG_OK;
    bytes = postbag__resize(a->bytes, size);
    if (bytes == NULL)
        return POSTBAG_ENOMEM;
    a->bytes = bytes;
    a->size = size;
    return POSTBAG_OK;
}

ptrdiff_t postbag__arena_reserve(struct arena *a, size_t len)
{
    size_t at = a->used;

    if (a->err == POSTBAG_OK)
        a->err = make_room(a, len + 1);
    if (a->err != POSTBAG_OK)
        return ARENA_NONE;
    a->bytes[at + len] = '\0';
    a->used = at + len + 1;
    return (ptrdiff_t)at;
}

ptrdiff_t postbag__arena_add(struct arena *a, const void *bytes, size_t len)
{
    ptrdiff_t at = bytes == NULL ? ARENA_NONE : postbag__arena_reserve(a, len);

    if (at != ARENA_NONE && len > 0)
        memcpy(a->bytes + at, bytes, len);
    return at;
}

void postbag__arena_append(struct arena *a, const void *bytes, size_t len)
{
    if (a->used > 0)
        a->used--; /* overwrite the previous NUL */
    (void)postbag__arena_add(a, bytes, len);
}

char *postbag__arena_at(const struct arena *a, ptrdiff_t offset)
{
    return offset == ARENA_NONE ? NULL : a->bytes + offset;
}
