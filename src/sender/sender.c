/* SPDX-License-Identifier: MIT */
/* See sender.h. */
#include "sender/sender.h"

#include <stdio.h>
#include <string.h>

#include "base/error.h"
#include "base/lesser.h"
#include "base/topicfilter.h"

static int configure_receipts(struct sender *s, struct postbag_fault *why)
{
    const struct postbag_config *config = s->ctx.config;
    const char *topic = config->receipt_topic;

    if (s->transmit.kind != ENVELOPE_CLOUDEVENTS)
        return postbag__fail(why, POSTBAG_EINVAL,
            "option receipt_topic needs envelope cloudevents");
    if (strpbrk(topic, "+#") != NULL || strncmp(topic, "$share/", 7) == 0 ||
        !postbag_is_mqtt_text(topic, strlen(topic)))
        return postbag__fail(why, POSTBAG_EINVAL,
            "option receipt_topic must be a topic, without wildcards");
    if (!postbag__filters_are_valid(config->receipt_topics))
        return postbag__fail(why, POSTBAG_EINVAL,
            "option receipt_topics must be comma-separated topic filters");
    return POSTBAG_OK;
}

static int configure_batches(struct sender *s, struct postbag_fault *why)
{
    const struct postbag_config *config = s->ctx.config;
    int deflates = strcmp(config->compress, "deflate") == 0;

    if (!deflates && strcmp(config->compress, "none") != 0)
        return postbag__fail(why, POSTBAG_EINVAL,
            "option compress is %s; it must be none or deflate",
            config->compress);
    if ((deflates || config->batch_wait_ms != 0) && config->batch_max == 1)
        return postbag__fail(why, POSTBAG_EINVAL,
            "option %s needs batch_max above 1",
            deflates ? "compress" : "batch_wait_ms");
    if (config->batch_max > 1 && s->transmit.kind == ENVELOPE_MINIMAL)
        return postbag__fail(why, POSTBAG_EINVAL,
            "option batch_max needs envelope cloudevents or raw");
    s->transmit.pack = (struct pack){.ctx = &s->ctx,
        .envelope = &s->transmit.envelope,
        .deflates = deflates};
    return POSTBAG_OK;
}

int postbag__sender_configure(struct sender *s,
    const struct postbag_config *config, struct postbag_fault *why)
{
    s->ctx.config = s->own_config = config;
    if (postbag__envelope_kind(config->envelope, &s->transmit.kind) !=
        POSTBAG_OK)
        return postbag__fail(why, POSTBAG_EINVAL,
            "option envelope is %s; it must be cloudevents, minimal or raw",
            config->envelope);
    s->ctx.is_pipelined = strcmp(config->key_order, "pipelined") == 0;
    if (!s->ctx.is_pipelined && strcmp(config->key_order, "strict") != 0)
        return postbag__fail(why, POSTBAG_EINVAL,
            "option key_order is %s; it must be strict or pipelined",
            config->key_order);
    if (configure_batches(s, why) != POSTBAG_OK)
        return POSTBAG_EINVAL;
    if (config->receipt_topic[0] != '\0' &&
        configure_receipts(s, why) != POSTBAG_OK)
        return POSTBAG_EINVAL;
    return postbag__schedule_read(&s->pauses.schedule, config->bulk_hours, why);
}

static void connect_state(struct sender *s)
{
    struct sender_context *ctx = &s->ctx;

    s->log.ctx = s->pauses.ctx = s->poison.ctx = s->transmit.ctx = ctx;
    s->transmit.flow = &s->flow;
    s->flow = (struct flow){.ctx = ctx, .poison = &s->poison};
    s->cursor = (struct cursor){.ctx = ctx,
        .log = &s->log,
        .pauses = &s->pauses,
        .poison = &s->poison,
        .flow = &s->flow};
    s->held = (struct held_queue){.ctx = ctx,
        .log = &s->log,
        .pauses = &s->pauses,
        .cursor = &s->cursor,
        .poison = &s->poison,
        .window = &s->flow.window};
    s->grouping = (struct grouping){.ctx = ctx,
        .poison = &s->poison,
        .flow = &s->flow,
        .cursor = &s->cursor,
        .held = &s->held};
    s->probe = (struct probe){.ctx = ctx, .held = &s->held, .flow = &s->flow};
    s->expiry =
        (struct expiry){.ctx = ctx, .cursor = &s->cursor, .held = &s->held};
    s->receipts = (struct receipts){.ctx = ctx,
        .pauses = &s->pauses,
        .flow = &s->flow,
        .cursor = &s->cursor,
        .held = &s->held,
        .question = {.ctx = ctx,
            .transmit = &s->transmit,
            .list = &s->receipts.list,
            .streams = &s->receipts.streams}};
}

static void connect_send_path(struct sender *s)
{
    struct sender_context *ctx = &s->ctx;

    s->batch = (struct batch){.ctx = ctx,
        .log = &s->log,
        .poison = &s->poison,
        .flow = &s->flow,
        .cursor = &s->cursor,
        .held = &s->held,
        .expiry = &s->expiry,
        .transmit = &s->transmit,
        .receipts = &s->receipts};
    s->wait.expiry = &s->expiry;
    postbag__batch_wait_end(&s->wait);
    s->puback = (struct puback){ctx, &s->log, &s->poison, &s->flow, &s->cursor,
        &s->held, &s->receipts, &s->batch, &s->probe, &s->grouping};
    s->quarantine =
        (struct quarantine){ctx, &s->poison, &s->flow, &s->cursor, &s->held};
    s->attempt = (struct attempt){.ctx = ctx,
        .poison = &s->poison,
        .flow = &s->flow,
        .cursor = &s->cursor,
        .held = &s->held,
        .expiry = &s->expiry,
        .quarantine = &s->quarantine,
        .transmit = &s->transmit,
        .receipts = &s->receipts,
        .batch = &s->batch,
        .grouping = &s->grouping};
    s->dispatch = (struct dispatch){.ctx = ctx,
        .pauses = &s->pauses,
        .flow = &s->flow,
        .cursor = &s->cursor,
        .held = &s->held,
        .receipts = &s->receipts,
        .attempt = &s->attempt,
        .probe = &s->probe,
        .wait = &s->wait,
        .scheduler.share = ctx->config->lane_share};
}

static int open_stores(struct sender *s)
{
    struct sender_context *ctx = &s->ctx;
    const char *dest = ctx->config->dest;
    int err = postbag__outbox_open(&ctx->outbox, ctx->db, dest);

    if (err == POSTBAG_OK)
        err = postbag__lost_open(&ctx->lost, ctx->db, dest);
    if (err == POSTBAG_OK)
        err = postbag__held_open(&ctx->held, ctx->db, &ctx->lost);
    if (err == POSTBAG_OK)
        err = postbag__room_open(&ctx->room, ctx->db, ctx->port);
    if (err == POSTBAG_OK)
        err = postbag__trial_store_open(&s->poison.store, ctx->db, dest);
    if (err == POSTBAG_OK)
        err = postbag__coalesce_open(&s->attempt.coalesce, ctx->db, dest);
    if (err == POSTBAG_OK)
        err = postbag__ttl_open(&s->expiry.store, ctx->db, dest);
    if (err == POSTBAG_OK)
        err = postbag__envelope_open(&s->transmit.envelope, ctx->db,
            s->transmit.kind, ctx->config->source);
    s->transmit.envelope.profile = ctx->profile;
    return err;
}

/* Chooses between the relay's own receipt options and those in the database.
 * The stored ones apply if receipt_topic is not set, and either receipt_inherit
 * is set or this relay has been a standby. */
static int choose_config(struct sender *s)
{
    const struct postbag_config *config = s->own_config;
    struct envelope *envelope = &s->transmit.envelope;
    int inherits = 0;

    if (config->receipt_topic[0] == '\0' &&
        (config->receipt_inherit || s->ctx.lease->has_stood_by))
        inherits =
            postbag__receipt_setup_inherit(s->ctx.db, config, &s->inherited);
    if (inherits == POSTBAG_ENOTFOUND && !config->receipt_inherit)
        inherits = 0; /* a standby must take over */
    if (inherits == 1)
        config = &s->inherited.config;
    s->ctx.config = config;
    envelope->kind = inherits == 1 ? ENVELOPE_CLOUDEVENTS : s->transmit.kind;
    envelope->source = config->source;
    envelope->raw_topics =
        config->raw_topics[0] == '\0' ? NULL : config->raw_topics;
    (void)snprintf(s->answer_topic, sizeof(s->answer_topic), "%s/answer",
        config->receipt_topic);
    return inherits < 0 ? inherits : POSTBAG_OK;
}

int postbag__sender_open(struct sender *s, const struct sender_setup *setup)
{
    struct sender_context *ctx = &s->ctx;
    int err;

    ctx->db = setup->db;
    ctx->shared = setup->shared;
    ctx->port = setup->shared->port;
    ctx->log = setup->log;
    ctx->lease = setup->lease;
    ctx->link = setup->link;
    ctx->profile = setup->profile;
    connect_state(s);
    connect_send_path(s);
    postbag__held_queue_init(&s->held);
    err = open_stores(s);
    if (err == POSTBAG_OK)
        err = choose_config(s);
    if (err != POSTBAG_OK)
        return err;
    err = ctx->port->boot_id(ctx->port->ctx, ctx->boot);
    if (err != POSTBAG_OK)
        return postbag__fail(&ctx->db->fault, err, "cannot read the boot id");
    err = postbag__flow_init(&s->flow);
    if (err == POSTBAG_OK)
        err = postbag__cursor_init(&s->cursor);
    if (err != POSTBAG_OK)
        return postbag__fail(&ctx->db->fault, err, "no memory for the window");
    return postbag__batch_open(&s->batch);
}

void postbag__sender_close(struct sender *s)
{
    for (int i = 0; i < POSTBAG__LANES; i++)
        postbag__lane_free(&s->cursor.lanes[i]);
    postbag__receipts_abandon(&s->receipts);
    postbag__window_free(&s->flow.window);
    postbag__arena_free(&s->ctx.arena);
    postbag__arena_free(&s->inherited.texts);
    postbag__batch_close(&s->batch);
    postbag__pack_close(&s->transmit.pack);
    postbag__envelope_close(&s->transmit.envelope);
    postbag__trial_store_close(&s->poison.store);
    postbag__coalesce_close(&s->attempt.coalesce);
    postbag__ttl_close(&s->expiry.store);
    postbag__room_close(&s->ctx.room);
    postbag__held_close(&s->ctx.held);
    postbag__lost_close(&s->ctx.lost);
    postbag__outbox_close(&s->ctx.outbox);
}

/* ---- the lease and the database ---- */

/* postbag__sender_load does this again, and reports what stays wrong. */
int postbag__sender_store_source(void *sender)
{
    struct sender *s = sender;
    struct envelope *e = &s->transmit.envelope;
    int err = choose_config(s);

    if (err == POSTBAG_OK)
        err = postbag__sources_load(&e->sources, s->ctx.lease, e->source);
    return postbag__in_transaction(s->ctx.db) ? POSTBAG_OK : err;
}

int postbag__sender_load(struct sender *s)
{
    struct envelope *envelope = &s->transmit.envelope;
    int err = choose_config(s);

    if (err == POSTBAG_OK)
        err = postbag__cursor_load(&s->cursor);
    if (err == POSTBAG_OK)
        err = postbag__sources_load(
            &envelope->sources, s->ctx.lease, envelope->source);
    if (err == POSTBAG_OK)
        err = postbag__receipts_load(&s->receipts);
    if (err == POSTBAG_OK)
        err = postbag__expiry_load(&s->expiry);
    if (err == POSTBAG_OK)
        err = postbag__held_queue_load(&s->held);
    if (err == POSTBAG_OK)
        err = postbag__sender_refresh(s, 1);
    if (err == POSTBAG_OK)
        err = postbag__probe_load(&s->probe);
    if (err != POSTBAG_OK)
        return err;
    postbag__cursor_begin(&s->cursor);
    (void)snprintf(envelope->stream, sizeof(envelope->stream), "%s",
        s->ctx.lease->anchor.stream);
    envelope->streams = s->receipts.is_on ? &s->receipts.streams : NULL;
    if (s->ctx.config != s->own_config)
        postbag__log(s->ctx.log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "receipts stay on, with the last relay's receipt_topic %s and"
            " source %s",
            s->ctx.config->receipt_topic, s->ctx.config->source);
    return postbag__poison_load(&s->poison, s->cursor.lanes);
}

void postbag__sender_abandon(struct sender *s)
{
    postbag__cursor_abandon(&s->cursor);
    postbag__grouping_abandon(&s->grouping);
    postbag__receipts_abandon(&s->receipts);
    postbag__poison_forget_crashes(&s->poison);
    postbag__held_queue_unwatch(&s->held, s->held.watched.seq);
}

/* Rows that could not be held are sent again: no reason to keep the lease. */
int postbag__sender_release(struct sender *s)
{
    int held = postbag__grouping_commit(&s->grouping, 0, 1);
    int err;

    if (held == POSTBAG_OK)
        held = postbag__held_queue_add_overtaken(&s->held);
    if (held == POSTBAG_OK && s->receipts.is_on)
        held = postbag__sender_save(s, sender_now_us(&s->ctx), 1);
    err = postbag__cursor_release(&s->cursor);
    return err == POSTBAG_OK ? held : err;
}

int postbag__sender_refresh(struct sender *s, int has_changed)
{
    int err = POSTBAG_OK;

    if (has_changed || s->held.is_stale)
        err = postbag__held_queue_refresh(&s->held);
    postbag__expiry_plan(&s->expiry);
    return err;
}

void postbag__sender_refresh_after_commit(struct sender *s)
{
    postbag__held_queue_try_refresh(&s->held);
    postbag__expiry_plan(&s->expiry);
}

void postbag__sender_invalidate(struct sender *s)
{
    postbag__held_queue_invalidate(&s->held);
}

/* ---- the connection ---- */

void postbag__sender_link_up(struct sender *s, int64_t now_us)
{
    postbag__cursor_set_offline(&s->cursor, 0);
    s->poison.lost_batch = 0;
    postbag__suspicion_link_up(&s->poison.disconnects);
    postbag__flow_link_up(&s->flow, now_us);
    postbag__batch_wait_end(&s->wait);
    postbag__question_link_up(&s->receipts.question);
}

int postbag__sender_settle(
    struct sender *s, const struct settled *result, int64_t now_us)
{
    int err = postbag__puback_apply(&s->puback, result, now_us);

    if (result->token == SENDER_ASIDE_TOKEN)
        postbag__question_settle(&s->receipts.question, result);
    postbag__expiry_plan(&s->expiry);
    return err;
}

int postbag__sender_may_settle_later(int err)
{
    return postbag__puback_is_retryable(err);
}

const char *postbag__sender_gives_up(struct sender *s, int64_t now_us)
{
    if (now_us >= postbag__question_timeout(&s->receipts.question))
        return "no PUBACK in time for the question for receipts";
    return postbag__flow_gives_up(&s->flow, now_us);
}

int postbag__sender_judge(struct sender *s, enum suspicion_end end)
{
    int err;

    if (s->receipts.question.was_cut || s->poison.lost_batch)
        end = SUSPICION_NO_ROWS; /* the question or a batch may be the cause */
    err = postbag__quarantine_disconnect(&s->quarantine, end);
    return err == POSTBAG_OK ? postbag__grouping_commit(&s->grouping, 0, 1)
                             : err;
}

void postbag__sender_link_down(struct sender *s)
{
    postbag__trial_lost(&s->poison.crashes);
    postbag__flow_link_down(&s->flow);
    postbag__cursor_set_offline(&s->cursor, 1);
}

/* ---- a step ---- */

void postbag__sender_follow_schedule(struct sender *s, int64_t now_us)
{
    if (postbag__pauses_follow_schedule(&s->pauses, now_us))
        postbag__held_queue_invalidate(&s->held); /* other rows are due */
}

void postbag__sender_cork(struct sender *s, int64_t now_us)
{
    postbag__flow_cork(&s->flow, now_us);
}

int postbag__sender_step(struct sender *s, int64_t now_us)
{
    struct worst worst = {.last = &s->ctx.db->fault};

    postbag__worst_note(&worst, postbag__expiry_step(&s->expiry, now_us));
    postbag__worst_note(&worst, postbag__receipts_step(&s->receipts, now_us));
    if (s->ctx.config->batch_wait_ms != 0)
        postbag__batch_wait_step(&s->wait, now_us);
    postbag__worst_note(&worst, postbag__dispatch_step(&s->dispatch, now_us));
    postbag__expiry_plan(&s->expiry);
    return postbag__worst(&worst);
}

void postbag__sender_hurry(struct sender *s)
{
    postbag__receipts_hurry(&s->receipts);
    postbag__batch_wait_end(&s->wait);
}

int postbag__sender_hurry_owner(struct sender *s)
{
    return postbag__batch_wait_ask_owner(&s->ctx);
}

int postbag__sender_save(struct sender *s, int64_t now_us, int force)
{
    struct worst worst = {.last = &s->ctx.db->fault};
    int err;

    postbag__worst_note(
        &worst, postbag__grouping_commit(&s->grouping, now_us, force));
    err = postbag__cursor_save(&s->cursor, now_us, force);
    /* without refusals, new rows wait in the log until the queue drains */
    if (err == POSTBAG_OK && postbag__probe_is_refused(&s->probe))
        err = postbag__held_queue_shed(&s->held);
    if (err == POSTBAG_OK)
        err = postbag__held_queue_trim(&s->held);
    if (err == POSTBAG_OK)
        err = postbag__receipts_save(&s->receipts, now_us, force);
    postbag__expiry_plan(&s->expiry);
    postbag__worst_note(&worst, err);
    return postbag__worst(&worst);
}

void postbag__sender_log_losses(struct sender *s, int64_t now_us, int is_final)
{
    postbag__delivery_log_flush(&s->log, now_us, is_final);
}

int64_t postbag__sender_cork_deadline(const struct sender *s)
{
    return s->flow.cork.is_on ? s->flow.cork.until_us : INT64_MAX;
}

int64_t postbag__sender_deadline(const struct sender *s, int64_t now_us)
{
    int64_t at = lesser(postbag__cursor_deadline(&s->cursor),
        postbag__grouping_deadline(&s->grouping));
    int64_t receipts_us = postbag__receipts_deadline(&s->receipts);
    int64_t send_us =
        postbag__flow_deadline(&s->flow, now_us, s->pauses.may_be_paused,
            lesser(postbag__held_queue_deadline(&s->held),
                postbag__probe_deadline(&s->probe, now_us)));

    if (postbag__held_queue_must_trim(&s->held))
        return now_us;
    if (receipts_us < at)
        at = receipts_us;
    if (s->expiry.due_us < at)
        at = s->expiry.due_us;
    return lesser(lesser(send_us, s->wait.due_us), at);
}

int64_t postbag__sender_log_deadline(const struct sender *s)
{
    return postbag__delivery_log_deadline(&s->log);
}

/* ---- status ---- */

struct sender_waits postbag__sender_waits(const struct sender *s)
{
    const struct question *q = &s->receipts.question;
    struct sender_waits w = {.refusal = s->log.refusal,
        .refusal_us = s->log.refusal_us,
        .unanswered_us = q->is_open && q->copies > 1 ? q->opened_us : 0,
        .asked_us = postbag__receipts_asked_us(&s->receipts),
        .question = q->round_trip_us > 0 ? "answered" : "none",
        .needs_receipts = postbag__receipts_is_full(&s->receipts)};

    if (q->is_open)
        w.question = "open";
    for (int i = 0; i < POSTBAG__LANES; i++)
        w.unsaved += s->cursor.lanes[i].gain.delivered;
    if (s->cursor.unsaved_us != 0)
        w.save_us = postbag__cursor_deadline(&s->cursor);
    return w;
}

struct sender_status postbag__sender_status(const struct sender *s)
{
    return (struct sender_status){
        .in_flight = s->flow.window.used + s->flow.window.more,
        .delivered = s->flow.delivered,
        .sends = s->flow.window.sends,
        .questions = s->receipts.question.copies,
        .newest = s->cursor.newest,
        .last_puback_ms = s->flow.last_puback_ms,
        .held = s->held.stats.live,
        .dead = s->held.stats.dead,
        .is_held_full = s->held.bound.is_reached,
        .is_paused = s->pauses.is_paused,
        .bulk_waits = s->pauses.bulk_waits,
        .has_unsaved =
            s->cursor.unsaved_us != 0 || s->held.delivered_count != 0,
        .has_dropped_damaged = s->log.unlogged[LOSS_DAMAGED] != 0,
        .has_id_conflict = s->flow.has_id_conflict};
}

int postbag__sender_has_work(const struct sender *s)
{
    return postbag__held_queue_has_work(&s->held);
}

int postbag__sender_keeps_up(const struct sender *s)
{
    uint32_t unsettled = 0;

    for (int i = 0; i < POSTBAG__LANES; i++)
        unsettled += s->cursor.lanes[i].count;
    return s->ctx.link->state == LINK_UP && !s->flow.has_more &&
           unsettled <= s->flow.window.used + s->flow.window.more;
}

void postbag__sender_allow_bulk(
    struct sender *s, int is_allowed, uint32_t for_s)
{
    postbag__schedule_overrule(&s->pauses.schedule, is_allowed, for_s);
}

/* ---- frames that are not rows ---- */

const char *postbag__sender_answer_topic(const struct sender *s)
{
    return s->ctx.config->receipt_topic[0] == '\0' ? NULL : s->answer_topic;
}

void postbag__sender_take_answer(void *sender, const struct postbag_frame *f)
{
    postbag__question_arrived(&((struct sender *)sender)->receipts.question, f);
}

int postbag__sender_can_send_aside(const struct sender *s)
{
    return postbag__flow_has_room_aside(&s->flow);
}

int postbag__sender_send_aside(
    struct sender *s, const struct postbag_frame *frame)
{
    return postbag__transmit_aside(&s->transmit, frame);
}

int64_t postbag__sender_ack_timeout_us(const struct sender *s)
{
    return postbag__flow_ack_timeout_us(&s->flow);
}

int postbag__sender_awaits(const struct sender *s, uint64_t sends)
{
    const struct window *w = &s->flow.window;

    return w->used > 0 && postbag__window_oldest(w) <= sends;
}
