/* SPDX-License-Identifier: MIT */
/* Keeps the list of stream ids for each destination that uses receipts. */
#include "outbox/streams.h"

#include <string.h>

#include "base/hex.h"
#include "schema/meta_keys.h"

/* Each database stores one stream id of its own.  The ids of a destination's
 * streams are derived from that id, and keep its first PREFIX_BYTES bytes.  The
 * relay recognizes its own messages by this prefix. */
enum { PREFIX_BYTES = 6 };

_Static_assert(sizeof(struct stream) == 24, "stored without padding");

static int64_t end_of(const struct stream *s)
{
    uint64_t seq = 0;

    for (size_t i = 0; i < sizeof(s->upto); i++)
        seq = seq << 8 | s->upto[i];
    return (int64_t)seq;
}

static void set_end(struct stream *s, int64_t seq)
{
    for (size_t i = sizeof(s->upto); i-- > 0; seq >>= 8)
        s->upto[i] = (uint8_t)seq;
}

/* Turns the previous stream id into the next one by adding a random number.  Adding
 * makes each id larger than the one before.  That matters because the attribute
 * `sequence` begins with the id, and must keep ascending in text order after a
 * restart. */
static void add_random(uint8_t id[16], const uint8_t *random)
{
    unsigned sum = 0;

    for (int i = 0; i < 16 - PREFIX_BYTES; i++, sum >>= 8) {
        sum += id[15 - i] + (i < STREAM_RANDOM_BYTES ? random[i] : 0u);
        id[15 - i] = (uint8_t)sum;
    }
}

/* Reads the destination's stored streams into `out`, and its highest saved cursor
 * into *acked.  Sets `last` to the id of the newest stream, or to the database's
 * own stream id if `out` is empty.
 *
 * If the database's own stream id has changed since the streams were stored, they
 * are ignored. */
static int load(struct db *db, const char *dest, struct streams *out,
    uint8_t last[16], int64_t *acked)
{
    struct stmt s;
    const void *bytes;
    size_t len = 0;
    int err = SQL_SELECT(db, &s,
        "SELECT (SELECT value FROM outbox_meta WHERE key = '" META_STREAM "'),"
        " (SELECT value FROM outbox_meta WHERE key = '" META_STREAMS "' || ?1),"
        " max(acked) FROM outbox_cursor WHERE dest = ?1",
        SQL_TEXT(dest));

    out->count = 0;
    if (err == 1) {
        (void)postbag__col_copy(&s, 0, last, 16);
        bytes = postbag__col_bytes(&s, 1, &len);
        *acked = postbag__col_i64(&s, 2);
        if (len >= sizeof(struct stream) && len <= sizeof(out->list) &&
            memcmp(bytes, last, PREFIX_BYTES) == 0) {
            memcpy(out->list, bytes, len);
            out->count = len / sizeof(struct stream);
            memcpy(last, out->list[out->count - 1].id, 16);
        }
    }
    return postbag__sql_end(&s, err);
}

/* Ends the newest stream at the seq `end`.  If that leaves the stream without
 * rows, it is removed from the list. */
static void close_last(struct streams *s, int64_t end)
{
    if (end > (s->count > 1 ? end_of(&s->list[s->count - 2]) : 0))
        set_end(&s->list[s->count - 1], end);
    else
        s->count--;
}

int postbag__streams_renew(struct db *db, const char *dest, int is_unbroken,
    const uint8_t random[STREAM_RANDOM_BYTES], struct streams *out)
{
    struct stream next = {.id = {0}};
    int64_t acked = 0;
    int err = load(db, dest, out, next.id, &acked);

    if (err != POSTBAG_OK)
        return err;
    if (out->count > 0)
        close_last(out, is_unbroken ? acked : 0);
    if (out->count == STREAMS_MAX)
        memmove(out->list, out->list + 1, --out->count * sizeof(next));
    add_random(next.id, random);
    set_end(&next, INT64_MAX);
    out->list[out->count++] = next;
    return SQL_RUN(db,
        "REPLACE INTO outbox_meta VALUES ('" META_STREAMS "' || ?1, ?2)",
        SQL_TEXT(dest), SQL_BLOB(out->list, out->count * sizeof(next)));
}

size_t postbag__streams_find(const struct streams *s, int64_t seq)
{
    size_t i = s->count - 1;

    while (i > 0 && seq <= end_of(&s->list[i - 1]))
        i--;
    return i;
}

char *postbag__streams_name(const struct streams *s, int64_t seq, char out[33])
{
    return postbag__hex_encode(
        out, s->list[postbag__streams_find(s, seq)].id, 16);
}
