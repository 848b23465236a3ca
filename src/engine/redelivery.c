/* SPDX-License-Identifier: MIT */
#include "engine/redelivery.h"

#include "base/abi.h"
#include "base/backoff.h"
#include "db/wal.h"
#include "inbox/inbox_limit.h"

enum { CHECK_US = 500 * 1000, EXPECT_US = 30 * 1000 * 1000 };

int postbag__redelivery_is_due(const struct redelivery *r, uint32_t generation)
{
    return r->generation == generation;
}

int postbag__redelivery_note(struct redelivery *r, uint32_t generation,
    const struct postbag_frame *f, int err)
{
    const struct engine_context *ctx = r->connection->ctx;
    struct postbag_transport *t = r->connection->link.transport;

    if (err == POSTBAG_OK) {
        /* If an earlier command failed on a full disk, space may still be short.
         * The command just stored may have filled the WAL, and the command's
         * handler needs to write too.  So ask for a checkpoint, which lets SQLite
         * reuse the WAL. */
        if (r->failures > 0 && r->err == POSTBAG_ENOSPC)
            postbag__note_full(ctx->shared);
        r->failures = 0;
        r->has_arrived = 1;
        r->stored_generation = generation;
        return POSTBAG_OK;
    }
    r->was_interrupted =
        err == POSTBAG_EBUSY && r->stored_generation == generation;
    if (r->connection->results == NULL ||
        !POSTBAG__TRANSPORT_HAS(t->ops, withhold_puback) ||
        !t->ops->withhold_puback(t))
        return err;
    if (!postbag__redelivery_is_due(r, generation)) {
        r->err = err;
        r->bytes = (unsigned)f->payload_len;
        r->failures++;
        r->has_arrived = 1;
        r->generation = generation;
        ctx->port->wake(ctx->port->ctx, ctx->shared->wake);
    }
    return POSTBAG_OK;
}

/* Returns whether the disk has space for the command that could not be stored.
 * If the free space is unknown, the answer is yes.
 *
 * Normally, space that SQLite can reuse inside the WAL counts too.  But a long
 * read transaction can prevent that reuse.  So after repeated failures, the
 * command must fit into the disk's free space alone. */
static int has_disk_room(const struct redelivery *r)
{
    const struct engine_context *ctx = r->connection->ctx;
    const struct postbag_port *port = ctx->port;
    struct postbag_room room = {0};

    if (r->failures > 2 && POSTBAG__PORT_HAS(port, room) &&
        port->room(port->ctx, postbag__db_path(ctx->db), &room) == POSTBAG_OK &&
        room.free_bytes <= (int64_t)r->bytes)
        return 0;
    return postbag__db_check_room(ctx->db, port, r->bytes) != POSTBAG_ENOSPC;
}

static int is_locked(const struct engine_context *ctx)
{
    int err = postbag__lease_begin(ctx->lease, DB_NORMAL);

    if (err == POSTBAG_OK)
        postbag__lease_rollback(ctx->lease);
    return err == POSTBAG_EBUSY;
}

static int reaches(int64_t amount, int64_t limit)
{
    return limit > 0 && amount >= limit;
}

/* Returns 1 if it is time to reconnect, so that the broker redelivers the commands
 * that could not be stored.  The reconnect is put off in these cases:
 * - The inbox is still full.
 * - The inbox was full, and is still more than half full, so it might have room for
 *   only a few of the commands.  This case delays the reconnect by at most
 *   stable_ms.
 * - The disk seems full, or the database seems locked.  Both checks can be wrong,
 *   so they delay the reconnect by at most reconnect_cap_ms. */
static int is_worth_trying(const struct redelivery *r, int64_t waited_ms)
{
    const struct engine_context *ctx = r->connection->ctx;
    struct inbox_fill f;

    if (r->err == POSTBAG_EFULL &&
        postbag__inbox_fill(ctx->db, &f) == POSTBAG_OK) {
        if (reaches(f.rows, f.max_rows) || reaches(f.bytes, f.max_bytes))
            return 0;
        return waited_ms >= ctx->config->stable_ms ||
               !(reaches(2 * f.rows - 1, f.max_rows) ||
                   reaches(2 * f.bytes - 1, f.max_bytes));
    }
    return waited_ms >= ctx->config->reconnect_cap_ms ||
           ((r->err != POSTBAG_ENOSPC || has_disk_room(r)) && !is_locked(ctx));
}

static int is_waiting(const struct redelivery *r)
{
    const struct link *l = &r->connection->link;

    return l->state == LINK_UP && !l->is_leaving &&
           postbag__redelivery_is_due(r, l->generation);
}

void postbag__redelivery_step(struct redelivery *r, int64_t now_us)
{
    const struct engine_context *ctx = r->connection->ctx;
    struct link *l = &r->connection->link;

    if (l->state == LINK_WAITING && atomic_exchange(&r->was_interrupted, 0))
        postbag__link_ease(l, now_us, 1, "some commands were stored");
    if (!is_waiting(r))
        return;
    if (r->planned != l->generation) {
        /* Backoff normally picks a random delay.  Use the longest possible one
         * instead, to make reconnects rare.  A cloud service delivers a command
         * only a limited number of times, and each reconnect uses up one
         * delivery. */
        uint32_t delay_ms =
            postbag__backoff_ms(r->failures, l->options.reconnect_base_ms,
                l->options.reconnect_cap_ms, UINT32_MAX);

        r->planned = l->generation;
        r->since_us = now_us;
        r->check_us = now_us + INT64_C(1000) * delay_ms;
        postbag__log(ctx->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "inbound link: commands wait at the broker until they can be"
            " stored; sending goes on");
    }
    if (now_us < r->check_us)
        return;
    r->check_us = now_us + CHECK_US;
    if (!is_worth_trying(r, (now_us - r->since_us) / 1000))
        return;
    /* Ask for a checkpoint, because the redelivered command may need all of the
     * WAL's space. */
    if (r->err == POSTBAG_ENOSPC) {
        postbag__note_full(ctx->shared);
        r->has_arrived = 0;
        r->expected_us = now_us + EXPECT_US;
    }
    postbag__link_note_renewal(l);
    ctx->port->wake(ctx->port->ctx, ctx->shared->wake);
}

int64_t postbag__redelivery_deadline(const struct redelivery *r)
{
    return is_waiting(r) ? r->check_us : INT64_MAX;
}
