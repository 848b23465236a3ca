/* SPDX-License-Identifier: MIT */
#include "outbox/sources.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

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
