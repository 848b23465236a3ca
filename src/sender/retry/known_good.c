/* SPDX-License-Identifier: MIT */
/*
 * Finds out whether a refused message or its topic is at fault, when the topic's
 * later messages cannot show it because they wait behind that message's key.
 *
 * The key's last delivered message is *known to be good*, so the relay sends it once
 * more.  Subscribers see an ordinary duplicate, in the key's order.
 * - If the broker accepts it, the topic is allowed.  The refused message is tried
 *   next, and is itself to blame if it fails again.
 * - If the broker refuses it, the topic is at fault, and its messages wait.
 *
 * There may be no such message, because it is purged or the key has none.  The
 * relay then goes on without this evidence.
 */
#include "sender/retry/retry.h"

#include <string.h>

#include "outbox/outbox_store.h"
#include "schema/fragments.h"

enum {
    SEARCH_ROWS = 4096,
    /* A larger message is not worth its traffic, or the memory for its copy. */
    MAX_BYTES = 8192,
    /* If this many messages in a row are bad, the source is probably broken.  Each
     * costs several connections, so the rest then wait for an operator. */
    MAX_SENDS = 12
};

/* Sets *out to the newest row of the log that precedes `row` in its key and is not
 * held.  Returns 1 if that row was delivered on the same topic, 0 if not, or an
 * error. */
static int find(struct retry *r, const struct row *row, int64_t *out)
{
    return SQL_FIND(r->ctx->db,
        "SELECT seq FROM (SELECT * FROM outbox o WHERE seq < ?2 AND seq >= ?2 "
        "- ?6"
        "  AND key = ?3 AND priority = ?4 AND ifnull(dest, ?1) = ?1"
        "  AND NOT EXISTS (SELECT 1 FROM outbox_held h"
        "   WHERE h.dest = ?1 AND h.seq = o.seq) ORDER BY seq DESC LIMIT 1) o"
        " WHERE topic = ?5 AND length(CAST(payload AS BLOB)) <= ?7"
        " AND seq >= (SELECT first_seq FROM outbox_dest WHERE name = ?1)"
        " AND seq <= (SELECT acked FROM outbox_cursor WHERE dest = ?1 AND lane "
        "= ?4)"
        " AND NOT EXISTS (SELECT 1 FROM outbox_lost l"
        "  WHERE l.dest = ?1 AND " POSTBAG__LOST_COVERS_ROW ")",
        SQL_TEXT(r->ctx->dest.name), SQL_INT(row->seq), SQL_TEXT(row->key),
        SQL_INT(row->priority), SQL_TEXT(row->topic), SQL_INT(SEARCH_ROWS),
        SQL_INT(MAX_BYTES), SQL_TO(out));
}

/* Makes r->known_good.row the message to send for `row`.  Returns 1 if there is one,
 * 0 if not, or an error.  An earlier copy still serves after a purge. */
static int choose(struct retry *r, const struct row *row)
{
    struct known_good *g = &r->known_good;
    int64_t seq = 0;
    /* The search trusts only the saved cursor and the recorded losses. */
    int found = postbag__cursor_save(r->cursor, 0, 1);

    if (found == POSTBAG_OK)
        found = find(r, row, &seq);
    if (found < 0)
        return found;
    if (found == 1 && seq != g->row.seq) {
        g->sends = 0;
        g->topic = postbag__outbox_hash(row->topic);
        if (postbag__outbox_fetch(&r->ctx->dest, seq, &g->arena, &g->row) !=
            POSTBAG_OK)
            g->row.seq = 0;
        g->row.retain = 0;
    }
    return g->row.seq != 0 && g->row.seq < row->seq && g->sends < MAX_SENDS &&
           g->row.priority == row->priority &&
           strcmp(g->row.topic, row->topic) == 0 &&
           strcmp(g->row.key, row->key) == 0;
}

static int is_needed(struct retry *r, int lane, const struct row *row,
    const struct held_info *held)
{
    const struct topic topic =
        postbag__probe_topic(r, postbag__outbox_hash(row->topic));

    if (row->key == NULL || r->known_good.for_seq != 0 || topic.is_forbidden)
        return 0;
    /* A suspect becomes dead only on a connection that has accepted a message. */
    if (held->is_suspect && !r->poison.suspicion.was_acked)
        return 1;
    return postbag__probe_is_patient(r) && topic.accepted < row->seq &&
           (held->is_suspect ||
               (held->is_parked && !r->probe.rounds[lane].is_sweep));
}

/* The relay forgets when it first saw a row once that row is delivered.  So a row
 * with a TTL but no usable timestamp may have any age. */
static int may_have_expired(
    const struct retry *r, const struct row *row, int64_t now_us)
{
    struct moment now = postbag__moment_at(r->ctx->port, r->ctx->boot, now_us);

    return postbag__row_over_in_ms(row, &now, INT64_MAX) == 0;
}

int postbag__known_good_send(struct retry *r, const struct turn *t,
    const struct row *row, const struct held_info *held)
{
    struct known_good *g = &r->known_good;
    int found = is_needed(r, t->lane, row, held) ? choose(r, row) : 0;

    /* Damage must not keep `row` itself from being sent. */
    if (found < 0 && found != POSTBAG_ECORRUPT)
        return found;
    if (found != 1 || may_have_expired(r, &g->row, t->now_us) ||
        postbag__transmit_row(r->transmit, t, &g->row, 0, 0) != POSTBAG_OK)
        return ATTEMPT_PROCEED;
    g->for_seq = row->seq;
    g->sends++;
    return ATTEMPT_SENT;
}

void postbag__known_good_note_answer(
    struct retry *r, const struct slot *slot, int is_accepted)
{
    struct known_good *g = &r->known_good;

    if (g->for_seq != 0 && slot->seq == g->row.seq && !slot->is_held) {
        postbag__probe_note_known_good(
            r, g->topic, is_accepted ? g->for_seq : 0);
        g->for_seq = 0;
    } else if (g->for_seq == 0 && is_accepted && slot->topic == g->topic) {
        g->row.seq = 0; /* the copy may no longer be its key's last message */
    }
}

void postbag__known_good_link_ended(struct retry *r, enum suspicion_end end)
{
    struct known_good *g = &r->known_good;

    if (g->for_seq != 0 && end != SUSPICION_NO_ROWS && !r->ctx->link->is_outage)
        postbag__probe_note_known_good(r, g->topic, 0);
    g->for_seq = 0;
}
