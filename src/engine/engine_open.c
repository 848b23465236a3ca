/* SPDX-License-Identifier: MIT */
/* The engine's parts, put together and taken apart; and the events
 * that the transports raise. */
#include <stdio.h>
#include <string.h>

#include "base/abi.h"
#include "base/error.h"
#include "base/mem.h"
#include "base/printable.h"
#include "base/side_file.h"
#include "engine/engine.h"
#include "inbox/identity.h"
#include "outbox/dest_store.h"
#include "schema/schema.h"

enum { OPEN_BUSY_MS = 5000 };
enum { NO_MATCHING_SUBSCRIBERS = 0x10 };

/* ---- events, any thread ---- */

static void ring(struct engine *e)
{
    e->port->wake(e->port->ctx, e->shared.wake);
}

static void outbound_up(
    void *ctx, uint32_t generation, const struct postbag_link *info)
{
    struct engine *e = ctx;

    postbag__link_note_up(&e->outbound, generation, info);
    ring(e);
}

static void outbound_lost(
    void *ctx, uint32_t generation, int err, int reason, const char *text)
{
    struct engine *e = ctx;

    postbag__link_note_lost(&e->outbound, generation, err, reason, text);
    ring(e);
}

static void outbound_settled(
    void *ctx, uint32_t token, int err, int reason, const char *text)
{
    struct engine *e = ctx;
    struct settled letter = {.token = token, .err = err, .reason = reason};

    if (err == POSTBAG_OK && reason == NO_MATCHING_SUBSCRIBERS &&
        postbag__meter_count(
            &e->shared.meter.no_subscribers, e->port->mono_us(e->port->ctx)))
        postbag__log(&e->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "the broker accepts messages that nobody subscribes to (PUBACK"
            " 0x10), %u so far: they count as delivered",
            atomic_load(&e->shared.meter.no_subscribers.count));
    if (text != NULL)
        postbag__printable(letter.text, sizeof(letter.text), text);
    if (postbag__mailbox_post(&e->mailbox, &letter) != POSTBAG_OK)
        postbag__log(&e->log, POSTBAG_LOG_ERROR, POSTBAG_EPROTO,
            "the transport settled more sends than it accepted");
    ring(e);
}

/* It is acknowledged: hanging up would only interrupt other work. */
static int drop_unsolicited(struct engine *e, const struct link *l,
    const struct postbag_frame *f, const char *advice)
{
    char topic[80];

    if (postbag__meter_count(
            &e->shared.meter.unsolicited, e->port->mono_us(e->port->ctx))) {
        postbag__printable(topic, sizeof(topic), f->topic);
        postbag__log(&e->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "%s link: dropped an unsolicited message on %s%s", l->options.name,
            topic, advice);
    }
    ring(e);
    return POSTBAG_OK;
}

/* Some services answer a request on the connection that it came from.  That is
 * never taken for a command: this link may lead to another broker. */
static int outbound_arrived(
    void *ctx, uint32_t generation, const struct postbag_frame *f)
{
    struct engine *e = ctx;

    (void)generation;
    return drop_unsolicited(e, &e->outbound, f, "");
}

static void inbound_up(
    void *ctx, uint32_t generation, const struct postbag_link *info)
{
    struct engine *e = ctx;

    postbag__link_note_up(&e->inbound, generation, info);
    ring(e);
}

static void inbound_lost(
    void *ctx, uint32_t generation, int err, int reason, const char *text)
{
    struct engine *e = ctx;

    postbag__link_note_lost(&e->inbound, generation, err, reason, text);
    ring(e);
}

static void inbound_settled(
    void *ctx, uint32_t token, int err, int reason, const char *text)
{
    (void)ctx; /* nothing is sent there */
    (void)token;
    (void)err;
    (void)reason;
    (void)text;
}

static int accept_command(
    struct engine *e, uint32_t generation, const struct postbag_frame *f)
{
    struct postbag_transport *t = e->inbound.transport;
    unsigned qos = POSTBAG__TRANSPORT_HAS(t->ops, arrived_qos)
                       ? t->ops->arrived_qos(t)
                       : 1;
    int err = postbag__qos0_accept(&e->qos0, e->receiver, generation, f, qos);

    if (qos > 0)
        postbag__session_note_command(&e->session, generation, err);
    return err;
}

static int inbound_arrived(
    void *ctx, uint32_t generation, const struct postbag_frame *f)
{
    struct engine *e = ctx;
    int err = postbag__consumers_match(e->consumers, f->topic)
                  ? accept_command(e, generation, f)
                  : drop_unsolicited(e, &e->inbound, f,
                        "; if more keep coming, the broker's session has a"
                        " filter unknown to us: change the client id");

    if (err == POSTBAG_OK)
        postbag__link_note_arrived(&e->inbound);
    return err;
}

/* Nothing is asked for there. */
static void outbound_subscribed(void *ctx, uint32_t generation)
{
    (void)ctx;
    (void)generation;
}

static void inbound_subscribed(void *ctx, uint32_t generation)
{
    struct engine *e = ctx;

    postbag__link_note_subscribed(&e->inbound, generation);
    ring(e);
}

static void set_events(struct engine *e)
{
    e->outbound_events = (struct postbag_transport_events){.ctx = e,
        .up = outbound_up,
        .lost = outbound_lost,
        .settled = outbound_settled,
        .arrived = outbound_arrived,
        .subscribed = outbound_subscribed};
    e->inbound_events = (struct postbag_transport_events){.ctx = e,
        .up = inbound_up,
        .lost = inbound_lost,
        .settled = inbound_settled,
        .arrived = inbound_arrived,
        .subscribed = inbound_subscribed};
}

/* ---- opening ---- */

static void init_links(struct engine *e)
{
    const struct postbag_config *c = e->config;
    struct link_options o = {
        .name = "outbound",
        .connect_timeout_ms = c->connect_timeout_ms,
        .reconnect_base_ms = c->reconnect_base_ms,
        .reconnect_cap_ms = c->reconnect_cap_ms,
        .stable_ms = c->stable_ms,
        .start_jitter_ms = c->start_jitter_ms,
        .first_server_s = c->first_server_s,
        .ack_timeout_ms = c->ack_timeout_ms,
        .will_payload = HEALTH_WILL,
    };

    set_events(e);
    o.will_topic = c->health_topic[0] == '\0' ? NULL : c->health_topic;
    postbag__link_init(
        &e->outbound, e->port, &e->log, c->transport, &e->outbound_events, &o);
    o.name = "inbound";
    o.will_topic = NULL;
    o.session_expiry_s = c->session_expiry_s;
    o.receive_max = 16; /* bounds the burst of a redelivery */
    postbag__link_init(
        &e->inbound, e->port, &e->log, c->inbound, &e->inbound_events, &o);
    e->session.link = &e->inbound;
    e->session.lease = &e->lease;
    e->session.meter = &e->shared.meter;
    e->session.consumers = e->consumers;
}

static int open_shared(struct engine *e)
{
    const struct postbag_port *port = e->port;
    int err;

    e->shared.port = port;
    e->shared.traits = POSTBAG__TRAITS(e->config);
    atomic_init(&e->shared.durable, 0);
    err = port->gate_new(port->ctx, &e->shared.gate);
    if (err == POSTBAG_OK)
        err = port->wake_new(port->ctx, &e->shared.wake);
    if (err == POSTBAG_OK && e->config->inbound != NULL)
        err = postbag__qos0_open(
            &e->qos0, &e->shared, &e->log, e->config->inbox_accept_ms);
    if (err != POSTBAG_OK)
        return postbag__fail(
            &e->db.fault, err, "the port gave no gate or no wake");
    return POSTBAG_OK;
}

static int read_max_payload(struct engine *e)
{
    int64_t bytes = 0;
    int err = postbag__query_i64(&e->db,
        "SELECT value FROM outbox_meta WHERE key = 'max_payload'", &bytes);

    e->max_payload = (uint32_t)bytes;
    return err;
}

static int check_dest(struct engine *e)
{
    const struct postbag_config *c = e->config;
    enum postbag_from from;

    if (c->dest_from[0] != '\0' &&
        postbag__dest_from(c->dest_from, &from) != POSTBAG_OK)
        return postbag__fail(&e->db.fault, POSTBAG_EINVAL,
            "option dest_from is %s; it must be now or oldest", c->dest_from);
    return postbag__dest_check_name(c->dest, &e->db.fault);
}

/* What comes is read much later: a slip is told now. */
/* Only a warning: a broker that is slow to deliver again for so long is rare,
 * and room for the rows may be rarer. */
static void check_window(const struct engine *e)
{
    const struct postbag_config *c = e->config;

    if (c->inbound != NULL && c->inbox_keep_s < c->session_expiry_s)
        postbag__log(&e->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "inbox_keep_s (%lu) is less than session_expiry_s (%lu): a command"
            " that the broker delivers again after we were away for longer is"
            " not known any more, and handled again",
            (unsigned long)c->inbox_keep_s, (unsigned long)c->session_expiry_s);
}

static int check_inbox(struct engine *e)
{
    const struct postbag_config *c = e->config;
    int err = postbag__identity_check_options(
        c->identity, c->no_identity, &e->db.fault);

    check_window(e);
    e->order.defer_ms = c->version_defer_ms;
    e->order.defer_rows = c->version_defer_rows;
    return err == POSTBAG_OK
               ? postbag__order_rules_read(&e->order, c->version_gap,
                     c->version_repeat, c->version_back, &e->db.fault)
               : err;
}

/* The usual open finds its destination and writes nothing.  One that is not
 * there is a slip of the pen, unless the options say that it is new: messages
 * would wait for it for ever. */
static int open_dest(struct engine *e)
{
    const char *dest = e->config->dest;
    enum postbag_from from;
    int err = postbag__schema_find_dest(&e->db, dest);

    if (err != POSTBAG_ENOTFOUND)
        return err;
    if (postbag__dest_from(e->config->dest_from, &from) != POSTBAG_OK)
        return postbag__fail(&e->db.fault, POSTBAG_ENOTFOUND,
            "there is no destination %s: add it (postbag dest add), or set"
            " option dest_from",
            dest);
    err = postbag__dest_add(&e->db, dest, from);
    if (err == POSTBAG_OK)
        postbag__log(&e->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "destination %s is new: from now on messages wait for it, too",
            dest);
    return err;
}

static int open_database(struct engine *e)
{
    const struct postbag_config *c = e->config;
    int err = postbag__storage_check(e->port, c->db_path, &e->db.fault);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__db_open_backed(&e->db, e->port, c->db_path,
        DB_CREATE | e->shared.traits, DB_NORMAL, OPEN_BUSY_MS);
    if (err == POSTBAG_OK)
        err = postbag__schema_ensure(&e->db, c->max_payload);
    if (err == POSTBAG_OK)
        err = read_max_payload(e);
    if (err == POSTBAG_OK)
        err = open_dest(e);
    if (err == POSTBAG_OK)
        err = postbag__engine_open_profile(e);
    if (err == POSTBAG_OK)
        err = postbag__engine_open_limits(e);
    if (err == POSTBAG_OK)
        err = postbag__witness_open(&e->witness, &e->db, e->port, &e->log);
    /* from here on a step reports a deadline instead of waiting */
    e->db.busy_ms = 0;
    return err;
}

static int open_sender(struct engine *e)
{
    const struct sender_setup setup = {.db = &e->db,
        .shared = &e->shared,
        .log = &e->log,
        .lease = &e->lease,
        .link = &e->outbound,
        .profile = e->profile};
    int err = postbag__sender_open(&e->sender, &setup);

    if (err != POSTBAG_OK)
        return err;
    err = postbag__mailbox_init(&e->mailbox, e->config->window);
    return err == POSTBAG_OK
               ? POSTBAG_OK
               : postbag__fail(&e->db.fault, err, "no memory for the window");
}

static int open_duties(struct engine *e)
{
    const struct postbag_config *c = e->config;
    const char *path = postbag__db_path(&e->db);
    struct housekeeper_options house = {
        .checkpoint_frames = c->checkpoint_frames,
        .keep_s = c->keep_s,
        .keep_rows = c->keep_rows,
        .inbox = {c->inbox_keep_s, c->inbox_done_max_rows,
            c->inbox_dead_max_rows},
    };
    struct detach_options detach = {
        .after_s = c->detach_after_s, .after_bytes = c->detach_after_bytes};
    int err = postbag__lease_open(
        &e->lease, &e->db, &e->shared, &e->log, c->dest, c->lease_ms);

    e->health = (struct health){.sender = &e->sender,
        .db = &e->db,
        .log = &e->log,
        .link = &e->outbound,
        .port = e->port,
        .boot = e->lease.boot,
        .dest = c->dest,
        .topic = c->health_topic,
        .interval_s = c->health_interval_s};
    postbag__detach_init(&e->detach, &e->db, &e->lease, &e->log, &detach);
    if (err == POSTBAG_OK)
        err = postbag__housekeeper_open(
            &e->housekeeper, &e->db, &e->shared, &e->log, path, &house);
    if (err == POSTBAG_OK)
        err = postbag__alarm_open(&e->alarm, &e->db, c);
    if (err == POSTBAG_OK)
        err = postbag__watch_open(&e->watch, &e->db, c->poll_ms);
    if (err != POSTBAG_OK)
        return err;
    err = postbag__live_open(&e->live, e->port, c->run_dir, path, c->dest);
    return err == POSTBAG_OK
               ? POSTBAG_OK
               : postbag__fail(&e->db.fault, err, "option run_dir is too long");
}

/* Other processes are seen by writes to the -wal; without a watch by polling
 * once a second. */
static void open_watch(struct engine *e)
{
    char path[4096];
    int len = snprintf(path, sizeof(path), "%s-wal", postbag__db_path(&e->db));
    int err = POSTBAG_ESTATE;

    if (e->port->wake_watch != NULL && len > 0 && (size_t)len < sizeof(path))
        err = e->port->wake_watch(e->port->ctx, e->shared.wake, path);
    if (err == POSTBAG_OK)
        return;
    e->watch.poll_us = 1000000;
    postbag__log(&e->log, POSTBAG_LOG_WARNING, err,
        "writes of other processes cannot be watched: looking once a second");
}

int postbag__engine_open(struct engine *e, const struct postbag_config *config,
    const struct consumers *consumers, struct postbag_fault *why)
{
    int err;

    memset(e, 0, sizeof(*e));
    e->config = config;
    e->port = config->port;
    e->consumers = consumers;
    e->log.write = config->log;
    e->log.ctx = config->log_ctx;
    init_links(e);
    /* All options before the storage: relay --check stops there. */
    err = postbag__sender_configure(&e->sender, config, &e->db.fault);
    if (err == POSTBAG_OK)
        err = check_dest(e);
    if (err == POSTBAG_OK)
        err = check_inbox(e);
    if (err == POSTBAG_OK)
        err = postbag__engine_take_profile(e);
    if (err == POSTBAG_OK)
        err = postbag__engine_check_limits(e);
    if (err == POSTBAG_OK)
        err = open_shared(e);
    if (err == POSTBAG_OK)
        err = open_database(e);
    if (err == POSTBAG_OK)
        err = open_sender(e);
    if (err == POSTBAG_OK)
        err = open_duties(e);
    if (err != POSTBAG_OK) {
        (void)postbag__pass(why, &e->db.fault);
        postbag__engine_close(e);
        return err;
    }
    open_watch(e);
    return POSTBAG_OK;
}

static void destroy(struct postbag_transport *t)
{
    if (t != NULL)
        t->ops->destroy(t);
}

void postbag__engine_close(struct engine *e)
{
    const struct postbag_port *port = e->port;

    postbag__link_stop(&e->outbound);
    postbag__link_stop(&e->inbound);
    postbag__session_close(&e->session);
    postbag__qos0_close(&e->qos0, e->receiver);
    postbag__receiver_close(e->receiver);
    postbag__housekeeper_close(&e->housekeeper);
    postbag__lease_close(&e->lease);
    postbag__alarm_close(&e->alarm);
    postbag__watch_close(&e->watch);
    postbag__witness_close(&e->witness);
    postbag__sender_close(&e->sender);
    postbag__mailbox_free(&e->mailbox);
    postbag__db_close(&e->db);
    if (e->shared.gate != NULL)
        port->gate_free(port->ctx, e->shared.gate);
    if (e->shared.wake != NULL)
        port->wake_free(port->ctx, e->shared.wake);
    destroy(e->config->transport);
    destroy(e->config->inbound);
}
