/* SPDX-License-Identifier: MIT */
/* See setup.h. */
#include "sender/receipts/setup.h"

#include "base/error.h"
#include "base/log.h"
#include "db/db.h"
#include "outbox/lease.h"
#include "outbox/receipt_options.h"

static struct receipt_options own_options(
    const struct sender_context *ctx, unsigned mqtt_version)
{
    return (struct receipt_options){.rules = sender_rules(ctx, mqtt_version),
        .topic = ctx->config->receipt_topic,
        .receipt_s = ctx->config->receipt_s,
        .window = ctx->config->receipt_window};
}

/* Switches receipts on in the database, and stores the receipt options.
 *
 * The previous relay may have used receipts without storing its options, as release
 * 0.2.0 does.  We then do not know which of its unconfirmed rows need a receipt.
 * In that case our options are stored with the mark "stale", which says that they
 * may not describe those rows.  postbag__receipt_setup_change later handles the
 * rows and removes the mark. */
static int write_start(struct sender_context *ctx, struct streams *streams,
    int64_t confirmed[POSTBAG__LANES])
{
    const char *dest = ctx->config->dest;
    struct receipt_options options = own_options(ctx, 0);
    struct receipt_options stored;
    uint8_t random[STREAM_RANDOM_BYTES];
    int was_used = postbag__receipt_is_used(&ctx->dest);
    int found = was_used < 0 ? was_used
                             : postbag__receipt_options_read(
                                   ctx->db, dest, &ctx->arena, &stored);
    int err = ctx->port->random(ctx->port->ctx, random, sizeof(random));

    if (found < 0)
        return found;
    if (err != POSTBAG_OK)
        return postbag__fail(&ctx->db->fault, err, "no random stream id");
    if (found == RECEIPT_OPTIONS_CURRENT)
        options.rules = stored.rules;
    err = postbag__streams_renew(
        ctx->db, dest, found == RECEIPT_OPTIONS_CURRENT, random, streams);
    if (err == POSTBAG_OK)
        err = postbag__receipt_on(&ctx->dest, confirmed);
    return err == POSTBAG_OK
               ? postbag__receipt_options_write(ctx->db, dest, &options,
                     !was_used || found == RECEIPT_OPTIONS_CURRENT)
               : err;
}

int postbag__receipt_setup_begin(struct sender_context *ctx,
    struct streams *streams, int64_t confirmed[POSTBAG__LANES])
{
    int is_in_use =
        sender_uses_receipts(ctx) ? 1 : postbag__receipt_is_on(&ctx->dest);
    int err;

    if (is_in_use != 1)
        return is_in_use;
    err = postbag__lease_begin(ctx->lease, DB_FULL);
    if (err == POSTBAG_OK)
        err = postbag__lease_end(
            ctx->lease, write_start(ctx, streams, confirmed));
    return err == POSTBAG_OK ? 1 : err;
}

/* A change of the receipt options can take several transactions.  This function
 * does the writes of one of them.  In the last transaction, it stores the new
 * options `to`, or switches receipts off if `to` is NULL. */
static int write_change(struct sender_context *ctx, struct receipt_change *c,
    const struct receipt_options *to, int64_t confirmed[POSTBAG__LANES])
{
    const char *dest = ctx->config->dest;
    int err = postbag__receipt_change(&ctx->dest, c);

    if (err == POSTBAG_OK)
        err = postbag__receipt_load(&ctx->dest, confirmed);
    if (err != POSTBAG_OK)
        return err;
    if (!c->is_done)
        return c->has_copied
                   ? postbag__db_check_room_to_drain(ctx->db, ctx->port, 0)
                   : POSTBAG_OK;
    return to == NULL ? postbag__receipt_off(&ctx->dest)
                      : postbag__receipt_options_write(ctx->db, dest, to, 1);
}

int postbag__receipt_setup_change(struct sender_context *ctx,
    struct receipt_change *change, int64_t confirmed[POSTBAG__LANES])
{
    const struct receipt_options own =
        own_options(ctx, ctx->link->info.mqtt_version);
    const struct receipt_options *to = own.topic[0] == '\0' ? NULL : &own;
    struct receipt_change c = *change;
    int err = postbag__lease_begin(ctx->lease, DB_FULL);

    c.to = to == NULL ? NULL : &to->rules;
    c.wall_ms = sender_wall_ms(ctx);
    if (err == POSTBAG_OK)
        err = postbag__lease_end(
            ctx->lease, write_change(ctx, &c, to, confirmed));
    if (err != POSTBAG_OK)
        return err;
    c.to = NULL;
    *change = c;
    if (c.is_done && c.requeued > 0)
        postbag__log(ctx->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "receipts are off%s: %lld unconfirmed messages are sent once more",
            to == NULL ? "" : " for some topics", (long long)c.requeued);
    return POSTBAG_OK;
}
