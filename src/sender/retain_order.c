/* SPDX-License-Identifier: MIT */
#include "sender/retain_order.h"

#include "db/db.h"
#include "outbox/lease.h"
#include "outbox/outbox_store.h"
#include "sender/context.h"

#define OLDER \
    " AND seq < ?2 AND retain AND topic = (SELECT topic FROM outbox" \
    " WHERE seq = ?2 UNION ALL SELECT topic FROM outbox_held" \
    " WHERE dest = ?1 AND seq = ?2)"

int postbag__retain_must_wait(const struct window *w, const struct row *row)
{
    for (uint32_t i = 0; row->retain && i < w->size; i++) {
        const struct slot *s = &w->slots[i];

        if (s->used && s->is_retained && s->seq > row->seq &&
            s->topic == postbag__outbox_hash(row->topic))
            return 1;
    }
    return 0;
}

static int mark_log(
    struct sender_context *ctx, struct lane *l, const struct slot *slot)
{
    struct stmt s;
    int found =
        SQL_SELECT(ctx->db, &s, "SELECT seq FROM outbox WHERE seq >= ?3" OLDER,
            SQL_TEXT(ctx->config->dest), SQL_INT(slot->seq),
            SQL_INT(postbag__lane_at(l, 0)->seq));

    for (; found == 1; found = postbag__row(&s)) {
        struct entry *e = postbag__lane_find(l, postbag__col_i64(&s, 0));

        if (e != NULL)
            e->is_outdated = 1;
    }
    postbag__finish(&s);
    return found;
}

/* The index is made when it is first needed, so that others never pay for it. */
static int clear_held(struct sender_context *ctx, int64_t seq, int needs_index)
{
    int err = postbag__lease_begin(ctx->lease, DB_NORMAL);

    if (err != POSTBAG_OK)
        return err;
    if (needs_index)
        err = postbag__exec(ctx->db,
            "CREATE INDEX IF NOT EXISTS outbox_held_retained"
            " ON outbox_held(dest, topic, seq) WHERE retain");
    if (err == POSTBAG_OK)
        err = SQL_RUN(ctx->db,
            "UPDATE outbox_held SET retain = 0 WHERE dest = ?1" OLDER,
            SQL_TEXT(ctx->config->dest), SQL_INT(seq));
    if (err == POSTBAG_OK && needs_index)
        err = postbag__db_check_room(ctx->db, ctx->port, 0);
    return postbag__lease_end(ctx->lease, err);
}

int postbag__retain_supersede(
    const struct held_queue *held, struct lane *l, const struct slot *slot)
{
    int64_t rows = held->stats.live + held->stats.dead;
    int err = POSTBAG_OK;

    if (l->count > 0 && postbag__lane_at(l, 0)->seq < slot->seq)
        err = mark_log(held->ctx, l, slot);
    if (err != POSTBAG_OK || rows == 0)
        return err;
    err = clear_held(held->ctx, slot->seq, rows > HELD_MANY);
    return err == POSTBAG_ENOSPC ? clear_held(held->ctx, slot->seq, 0) : err;
}
