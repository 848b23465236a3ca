/* SPDX-License-Identifier: MIT */
/* See anchor.h. */
#include "outbox/anchor.h"

#include <stddef.h>
#include <string.h>

#include "base/error.h"

enum column { EPOCH, STREAM, NEWEST, NEWEST_ID, KNOWN_ID, ACKED, SETTLED };

/* Of each cursor, so that their sum cannot overflow; as in the statement. */
static const int64_t low_bits = 0xffffffffffff;

static const struct stmt_plan plan[] = {
    {offsetof(struct anchor, read),
        "SELECT ifnull((SELECT epoch FROM outbox_dest WHERE name = ?1), -1),"
        " (SELECT value FROM outbox_meta WHERE key = 'stream'),"
        " (SELECT max(seq) FROM outbox),"
        " (SELECT id FROM outbox ORDER BY seq DESC LIMIT 1),"
        " (SELECT id FROM outbox WHERE seq = ?2),"
        " sum(acked & 0xffffffffffff), total(settled_rows)"
        " FROM outbox_cursor WHERE dest = ?1 AND lane BETWEEN 0 AND 3"},
};

int postbag__anchor_open(struct anchor *a, struct db *db, const char *dest)
{
    memset(a, 0, sizeof(*a));
    a->dest = dest;
    return postbag__prepare_all(db, a, plan, 1);
}

void postbag__anchor_close(struct anchor *a)
{
    postbag__finalize_all(a, plan, 1);
}

void postbag__anchor_reset(struct anchor *a)
{
    a->change = ANCHOR_SAME;
    a->lanes = NULL;
    a->stream[0] = '\0';
    a->newest = 0;
}

/* The first 16 bytes of a column; "" for NULL. */
static void read_hex(struct stmt *s, enum column column, char out[33])
{
    static const char digits[] = "0123456789abcdef";
    size_t len;
    const uint8_t *bytes = postbag__col_bytes(s, (int)column, &len);

    for (size_t i = 0; i < len && i < 16; i++) {
        *out++ = digits[bytes[i] >> 4];
        *out++ = digits[bytes[i] & 15];
    }
    *out = '\0';
}

static int cursors_differ(struct anchor *a)
{
    int64_t newest = postbag__col_i64(&a->read, NEWEST);
    int64_t acked = postbag__col_i64(&a->read, ACKED);

    for (int i = 0; i < POSTBAG__LANES; i++) {
        /* it would skip what is put next */
        if (a->lanes[i].saved > newest)
            return 1;
        acked -= a->lanes[i].saved & low_bits;
    }
    return acked != 0;
}

static enum anchor_change compare(struct anchor *a, int64_t our_epoch)
{
    int64_t epoch = postbag__col_i64(&a->read, EPOCH);
    char hex[33];

    read_hex(&a->read, STREAM, hex);
    if (a->stream[0] != '\0' && strcmp(hex, a->stream) != 0)
        return ANCHOR_STREAM;
    /* the newest row is never deleted, but it may be once others follow it */
    read_hex(&a->read, KNOWN_ID, hex);
    if (postbag__col_i64(&a->read, NEWEST) < a->newest ||
        (hex[0] != '\0' && strcmp(hex, a->newest_id) != 0))
        return ANCHOR_LOG;
    /* after a takeover the cursors are the new owner's */
    if (a->lanes == NULL || epoch < 0 || epoch > our_epoch)
        return ANCHOR_SAME;
    return epoch < our_epoch || cursors_differ(a) ? ANCHOR_CURSORS
                                                  : ANCHOR_SAME;
}

static void remember(struct anchor *a)
{
    read_hex(&a->read, STREAM, a->stream);
    read_hex(&a->read, NEWEST_ID, a->newest_id);
    a->newest = postbag__col_i64(&a->read, NEWEST);
    a->settled = postbag__col_i64(&a->read, SETTLED);
    a->epoch = postbag__col_i64(&a->read, EPOCH);
}

int postbag__anchor_check(struct anchor *a, int64_t epoch)
{
    if (a->change == ANCHOR_SAME) {
        int err;

        postbag__bind_text(&a->read, 1, a->dest);
        postbag__bind_i64(&a->read, 2, a->newest);
        err = postbag__only_row(&a->read);
        if (err != POSTBAG_OK)
            return err;
        a->change = compare(a, epoch);
        if (a->change == ANCHOR_SAME)
            remember(a);
        postbag__reset(&a->read);
    }
    if (a->change == ANCHOR_SAME)
        return POSTBAG_OK;
    return postbag__fail(&a->read.db->fault, POSTBAG_EFENCED,
        "the database was changed under the relay");
}
