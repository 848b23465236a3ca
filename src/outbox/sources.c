/* SPDX-License-Identifier: MIT */
#include "outbox/sources.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/config.h"
#include "db/db.h"
#include "outbox/receipt_options.h"
#include "outbox/receipt_store.h"
#include "schema/fragments.h"
#include "schema/meta_keys.h"

static const char *parse(const char *entry, int64_t *seq_out)
{
    char *end;

    *seq_out = strtoll(entry, &end, 10);
    return end + (*end == ' ');
}

static int append(struct sources *s, int64_t seq, const char *source)
{
    size_t room = sizeof(s->list) - s->len;
    size_t len = (size_t)snprintf(
        s->list + s->len, room, "%lld %s", (long long)seq, source);

    if (len < room)
        s->len += len + 1;
    return len < room;
}

/* The history of sources lists which value of the option `source` was used for
 * which seqs.  This function builds the new history in `out`, from the stored
 * history in `row` and the current `source`.  Returns 1 if the two histories
 * differ. */
static int compose(struct sources *out, struct stmt *row, const char *source)
{
    size_t len = 0;
    const char *old = postbag__col_bytes(row, 0, &len);
    int64_t sent = postbag__col_i64(row, 1);
    int64_t put = postbag__col_i64(row, 2);
    const char *unlisted = postbag__col_string(row, 3);
    const char *last = source;
    int64_t since = 0;

    if (old != NULL && len > 0 && old[len - 1] == '\0')
        last = parse(old, &since);
    else
        len = 0;
    /* The history may be wrong about which source was used last.  Release 0.3.0
     * ignores the history, and resends all rows with its own `source`.  If the
     * last relay was that release and had receipts on, `unlisted` holds its
     * source, so use that value. */
    if (unlisted[0] != '\0')
        last = unlisted;
    int64_t upto = strcmp(last, source) != 0 && since < sent ? sent : since;

    if (upto > put)
        upto = put;
    (void)append(out, upto, source);
    if (since < upto)
        (void)append(out, since, last);
    for (size_t at = 0; at < len; at += strlen(old + at) + 1) {
        int64_t seq;
        const char *earlier = parse(old + at, &seq);

        if (at > 0 && seq < upto && !append(out, seq, earlier))
            break;
    }
    return len == 0 || out->len != len || memcmp(out->list, old, len) != 0;
}

/* Selects the four columns that compose() needs:
 * 0. The stored history of sources.
 * 1. The highest seq that may have been sent.
 * 2. The newest seq.
 * 3. The last relay's source, if that relay was release 0.3.0 with receipts on.
 *
 * Column 1 normally comes from sent_hi, the seq up to which the relay has
 * reserved rows for sending.  But sent_hi is not synced to disk, so it may be
 * too low after a crash.  In that case, column 1 is the newest seq instead. */
static int select_state(struct lease *lease, struct stmt *s, int has_receipts)
{
    return SQL_SELECT(lease->db, s,
        "SELECT (SELECT value FROM outbox_meta"
        " WHERE key = '" META_SOURCES "' || ?1),"
        " iif(?2 AND max(sent_hi), " POSTBAG__LAST_SEQ ", max(sent_hi)),"
        " " POSTBAG__LAST_SEQ ","
        " (" RECEIPT_OPTIONS_OLD_SOURCE ")"
        " FROM outbox_cursor WHERE dest = ?1",
        SQL_TEXT(lease->dest), SQL_INT(lease->follows_crash),
        SQL_INT(has_receipts));
}

static int store(const struct sources *s, struct lease *lease)
{
    return SQL_RUN(lease->db,
        "REPLACE INTO outbox_meta VALUES ('" META_SOURCES "' || ?1, ?2)",
        SQL_TEXT(lease->dest), SQL_BLOB(s->list, s->len));
}

int postbag__sources_load(
    struct sources *out, struct lease *lease, const char *source)
{
    struct stmt s;
    const struct dest d = {.db = lease->db, .name = lease->dest};
    int has_receipts = postbag__receipt_is_used(&d);

    out->len = 0;
    if (has_receipts < 0)
        return has_receipts;
    int result = select_state(lease, &s, has_receipts);

    if (result == 1)
        result = compose(out, &s, source);
    postbag__finish(&s);
    if (result != 1)
        return result;
    if (postbag__in_transaction(lease->db))
        return store(out, lease);
    /* Sync this commit, because the history of sources must be on disk before a
     * message is sent with a new source.  The exception is a history whose newest
     * entry starts at seq 0.  No message was then ever sent with another source,
     * so no sync is needed. */
    result =
        postbag__lease_begin(lease, out->list[0] == '0' ? DB_NORMAL : DB_FULL);
    if (result != POSTBAG_OK)
        return result;
    return postbag__lease_end(lease, store(out, lease));
}

const char *postbag__sources_find(const struct sources *s, int64_t seq)
{
    const char *source = NULL;
    int64_t above = seq;

    for (size_t at = 0; at < s->len && seq <= above;
         at += strlen(s->list + at) + 1)
        source = parse(s->list + at, &above);
    return source;
}

/* ---- several destinations ---- */

/* Selects the history that destination ?1 follows.  One that is at NAMELESS_SOURCE
 * comes first, since its relay may be of release 0.11.0, which follows no other.  Next
 * come the destination's own history and that of the oldest destination.  GLOB sees
 * only the newest entry, because it stops at the NUL. */
#define LEADING_HISTORY \
    "SELECT value FROM outbox_dest" \
    " JOIN outbox_meta ON key = '" META_SOURCES "' || name" \
    " ORDER BY CAST(value AS TEXT) GLOB '* " NAMELESS_SOURCE "' DESC," \
    " name <> ?1, first_seq, name <> 'main', name LIMIT 1"

int postbag__sources_default(
    const struct dest *d, const char *own, char *out, size_t size)
{
    struct stmt s;
    int result = SQL_SELECT(d->db, &s,
        "SELECT count(*) > 1, (" LEADING_HISTORY ") FROM outbox_dest",
        SQL_TEXT(d->name));

    if (result == 1) {
        size_t len = 0;
        const char *history = postbag__col_bytes(&s, 1, &len);
        const char *shared = NAMELESS_SOURCE;
        int64_t since;

        if (history != NULL && len > 0 && history[len - 1] == '\0')
            shared = parse(history, &since);
        (void)snprintf(out, size, "%s", postbag__col_i64(&s, 0) ? shared : own);
    }
    postbag__finish(&s);
    return result < 0 ? result : POSTBAG_OK;
}

int postbag__sources_adopt(const struct dest *d)
{
    return SQL_RUN(d->db,
        "INSERT OR IGNORE INTO outbox_meta"
        " SELECT '" META_SOURCES "' || ?1, value FROM (" LEADING_HISTORY ")",
        SQL_TEXT(d->name));
}

/* Repeats the newest entry of each history for the rows above the newest seq.  A later
 * change of the source replaces only that entry. */
int postbag__sources_pin(struct db *db)
{
    return SQL_RUN(db,
        "UPDATE outbox_meta SET value = CAST(" POSTBAG__LAST_SEQ
        " || substr(value, instr(value, x'20'),"
        "  instr(value, x'00') - instr(value, x'20') + 1) || value AS BLOB)"
        " WHERE key GLOB '" META_SOURCES "*'"
        " AND CAST(value AS INTEGER) < " POSTBAG__LAST_SEQ);
}
