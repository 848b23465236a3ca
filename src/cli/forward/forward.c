/* SPDX-License-Identifier: MIT */
/*
 * See forward.h.  A message is committed inside the transport's callback, so
 * its PUBACK follows the commit.  The only way to withhold a PUBACK is to drop
 * the connection.  The broker then keeps the session's messages, and the thread
 * reconnects once the outbox has room.
 */
#include "forward/forward.h"

#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/error.h"
#include "common/journal.h"
#include "common/when.h"
#include "config/forward_check.h"
#include "forward/store.h"
#include "postbag/port.h"
#include "postbag/stats.h"

enum {
    PAUSE_MIN_MS = 20,
    PAUSE_MAX_MS = 1000,
    REFUSED_PAUSE_MAX_MS = 30000, /* the broker logs each refusal */
    STABLE_MS = 5000,
    CONNECT_TIMEOUT_MS = 10000,
    LEASE_CHECK_MS = 2000,
    QUIET_MS = 600000,
    RECEIVE_MAX = 16,
    SUBACK_REFUSED = 0x80,
    TEXT_BYTES = 512
};

/* Bits for what the transport has reported on this connection. */
enum event { UP = 1, LOST = 2, ANSWERED = 4, STORED = 8, PUSHED_BACK = 16 };

/* The same cause is logged once in QUIET_MS. */
struct throttle {
    char cause[sizeof(((struct postbag_fault *)0)->text)];
    int64_t until_ms;
};

struct forward {
    struct forward *next;
    const struct section *section;
    const char *database; /* its name in the log */
    const struct postbag_port *port;
    struct postbag *engine;
    struct forward_store store;
    char client_id[256];
    struct postbag_transport *transport;
    struct postbag_transport_events callbacks;
    struct postbag_thread *thread;
    struct postbag_wake *wake;
    atomic_int must_stop;

    /* Written by callbacks, before they set the bit that announces it. */
    atomic_uint events;
    unsigned has_session;
    struct postbag_fault link_fault, store_fault;
    struct postbag_subscription requests[2];
    struct throttle drops, loops;

    /* The thread's own. */
    char *recorded_filter; /* see forward_store_load_filter */
    int is_subscribed, is_blocked, is_announced;
    struct throttle failures;
};

static void say(
    const struct forward *f, int level, const char *what, const char *detail)
{
    char text[2 * TEXT_BYTES];

    (void)snprintf(
        text, sizeof(text), "forward %s: %s%s", f->section->name, what, detail);
    journal_say(level, f->database, text);
}

static int is_due(struct throttle *t, const char *cause)
{
    if (when_boot_ms() < t->until_ms && strcmp(t->cause, cause) == 0)
        return 0;
    (void)snprintf(t->cause, sizeof(t->cause), "%s", cause);
    t->until_ms = when_boot_ms() + QUIET_MS;
    return 1;
}

/* ---- the transport's callbacks ----------------------------------------- */

static void post(struct forward *f, enum event event)
{
    f->events |= event;
    f->port->wake(f->port->ctx, f->wake);
}

static void on_up(void *ctx, uint32_t generation, const struct postbag_link *l)
{
    struct forward *f = ctx;

    (void)generation;
    f->has_session = l->session_present;
    post(f, UP);
}

static void on_lost(
    void *ctx, uint32_t generation, int err, int reason, const char *text)
{
    struct forward *f = ctx;

    (void)generation;
    (void)reason;
    (void)forward_fail(&f->link_fault, err, text);
    post(f, LOST);
}

static void on_subscribed(void *ctx, uint32_t generation)
{
    (void)generation;
    post(ctx, ANSWERED);
}

/* Acknowledge a message without storing it. */
static int drop(struct forward *f, const struct postbag_frame *frame,
    enum postbag_problem_id counter, struct throttle *t, const char *cause)
{
    char text[TEXT_BYTES];

    postbag_problem_add(f->engine, counter, 1);
    if (is_due(t, cause)) {
        (void)snprintf(
            text, sizeof(text), "dropped a message on %.200s: ", frame->topic);
        say(f, POSTBAG_LOG_WARNING, text, cause);
    }
    return POSTBAG_OK;
}

static int on_arrived(
    void *ctx, uint32_t generation, const struct postbag_frame *frame)
{
    struct forward *f = ctx;
    struct postbag_fault why;
    int is_duplicate;

    (void)generation;
    if (convert_is_loop(&f->store.converter, frame))
        return drop(f, frame, POSTBAG_PROBLEM_forward_loops, &f->loops,
            "it came from this relay and would loop");
    int err = forward_store_put(&f->store, frame, &is_duplicate, &why);
    if (err == POSTBAG_OK) {
        f->events |= STORED;
        postbag_problem_add(f->engine, POSTBAG_PROBLEM_forwarded, 1);
        if (is_duplicate) {
            postbag_problem_add(
                f->engine, POSTBAG_PROBLEM_forward_duplicates, 1);
            say(f, POSTBAG_LOG_NOTICE, "a lost PUBACK caused a duplicate on ",
                frame->topic);
        }
        return POSTBAG_OK;
    }
    /* The broker would repeat the first kind for ever, and QoS 0 never. */
    if (forward_store_is_permanent(err) ||
        (f->transport->ops->arrived_qos(f->transport) == 0 && !f->must_stop))
        return drop(
            f, frame, POSTBAG_PROBLEM_forward_lost, &f->drops, why.text);
    f->store_fault = why;
    f->events |= PUSHED_BACK;
    return err;
}

/* ---- one connection ---------------------------------------------------- */

static void sleep_until(struct forward *f, int64_t until_ms)
{
    (void)f->port->wait(f->port->ctx, f->wake, until_ms * 1000);
}

static int may_forward(const struct forward *f)
{
    return !f->must_stop && postbag_is_owner(f->engine);
}

/* POSTBAG_EFENCED: we are to stop or to stand by. */
static int wait_for(struct forward *f, enum event event, int64_t until_ms,
    struct postbag_fault *why)
{
    for (;;) {
        unsigned events = f->events;

        if (!may_forward(f))
            return POSTBAG_EFENCED;
        if ((events & event & ~(unsigned)LOST) != 0)
            return POSTBAG_OK;
        if ((events & LOST) != 0) {
            *why = (events & PUSHED_BACK) != 0 ? f->store_fault : f->link_fault;
            return why->code;
        }
        if (when_boot_ms() >= until_ms)
            return forward_fail(
                why, POSTBAG_ELINK, "the broker does not answer");
        sleep_until(f, when_boot_ms() + LEASE_CHECK_MS);
    }
}

static void set_blocked(struct forward *f, int is_blocked)
{
    if (is_blocked != f->is_blocked)
        postbag_problem_add(
            f->engine, POSTBAG_PROBLEM_forwards_blocked, is_blocked ? 1 : -1);
    f->is_blocked = is_blocked;
}

/* The new filter comes first, so that there is no gap.  The answers follow the
 * session's backlog, so only the keep alive limits the wait. */
static int subscribe(struct forward *f, struct postbag_fault *why)
{
    const char *filter = f->section->keys.forward.filter;
    const char *old = f->recorded_filter;
    int is_changed = old != NULL && strcmp(old, filter) != 0;
    char text[TEXT_BYTES];

    f->requests[0] = (struct postbag_subscription){
        .filter = filter, .reason = POSTBAG_UNANSWERED, .is_bridge = 1};
    f->requests[1] = (struct postbag_subscription){
        .filter = old, .reason = POSTBAG_UNANSWERED, .unsubscribe = 1};
    int err = f->transport->ops->update_subscriptions(
        f->transport, f->requests, is_changed ? 2 : 1);
    if (err != POSTBAG_OK &&
        err != POSTBAG_ELINK) /* that is reported as lost */
        return forward_fail(why, err, "cannot subscribe");
    err = wait_for(f, ANSWERED, INT64_MAX, why);
    if (err != POSTBAG_OK)
        return err;
    if (f->requests[0].reason >= SUBACK_REFUSED) {
        (void)snprintf(text, sizeof(text), "the broker refused the filter: %s",
            postbag_reason_text(f->requests[0].reason, 0));
        return forward_fail(why, POSTBAG_EREFUSED, text);
    }
    if (f->requests[0].reason == 0)
        say(f, POSTBAG_LOG_WARNING,
            "the broker grants only QoS 0, so messages can be lost", "");
    f->is_subscribed = 1;
    return POSTBAG_OK;
}

static int record_filter(struct forward *f, struct postbag_fault *why)
{
    const char *filter = f->section->keys.forward.filter;

    if (f->recorded_filter != NULL && strcmp(f->recorded_filter, filter) == 0)
        return POSTBAG_OK;
    return forward_store_save_filter(&f->store, f->client_id, filter, why);
}

/* Subscribing again would make an MQTT 3.1.1 broker repeat its retained
 * messages.  But a session from before our start may lack the subscription. */
static int serve(struct forward *f, struct postbag_fault *why)
{
    int err = wait_for(f, UP, when_boot_ms() + CONNECT_TIMEOUT_MS, why);

    if (err != POSTBAG_OK)
        return err;
    if (!f->has_session && f->recorded_filter != NULL) {
        postbag_problem_add(
            f->engine, POSTBAG_PROBLEM_forward_sessions_lost, 1);
        say(f, POSTBAG_LOG_WARNING,
            "the broker reports no session: messages may be lost", "");
    }
    if (!f->has_session)
        f->is_subscribed = 0;
    if (!f->is_subscribed)
        err = subscribe(f, why);
    if (err == POSTBAG_OK)
        err = record_filter(f, why);
    if (err != POSTBAG_OK)
        return err;
    set_blocked(f, 0);
    if (!f->is_announced)
        say(f, POSTBAG_LOG_NOTICE, "subscribed to ",
            f->section->keys.forward.filter);
    f->is_announced = 1;
    return wait_for(f, LOST, INT64_MAX, why);
}

/* Returns why the connection ended. */
static int connect_and_serve(struct forward *f, struct postbag_fault *why)
{
    /* The session must outlast any outage.  There is no packet limit, since
     * the broker would drop larger messages without telling us. */
    const struct postbag_connect request = {.session_expiry_s = INT32_MAX,
        .receive_max = RECEIVE_MAX,
        .timeout_ms = CONNECT_TIMEOUT_MS};
    int err = forward_store_prepare(&f->store, why);

    sqlite3_free(f->recorded_filter);
    f->recorded_filter = NULL;
    if (err == POSTBAG_OK)
        err = forward_store_load_filter(
            &f->store, f->client_id, &f->recorded_filter, why);
    if (err != POSTBAG_OK)
        return err;
    err = f->transport->ops->connect(f->transport, &request, &f->callbacks);
    if (err != POSTBAG_OK)
        return forward_fail(why, err, "cannot start to connect");
    err = serve(f, why);
    f->transport->ops->disconnect(f->transport, 0);
    return err;
}

/* ---- the thread -------------------------------------------------------- */

static void report(struct forward *f, int err, const struct postbag_fault *why)
{
    int is_link = err <= POSTBAG_ELINK && err >= POSTBAG_EPROTO;

    set_blocked(f, err != POSTBAG_EFENCED);
    if (err == POSTBAG_EFENCED || err == POSTBAG_EAGAIN ||
        !is_due(&f->failures, why->text))
        return;
    say(f, POSTBAG_LOG_WARNING,
        is_link ? "" : "leaving messages at the local broker: ", why->text);
    f->is_announced = 0;
}

static void run(void *arg)
{
    struct forward *f = arg;
    int64_t pause_ms = 0;

    while (!f->must_stop) {
        struct postbag_fault why = {0};
        int64_t begun_ms = when_boot_ms();

        f->events = 0;
        int err = may_forward(f) ? connect_and_serve(f, &why) : POSTBAG_EFENCED;
        report(f, err, &why);

        int64_t max_ms =
            err == POSTBAG_EREFUSED ? REFUSED_PAUSE_MAX_MS : PAUSE_MAX_MS;
        int64_t now_ms = when_boot_ms();
        /* While a full outbox drains, follow it closely. */
        if (now_ms - begun_ms >= STABLE_MS ||
            (f->events & (STORED | PUSHED_BACK)) == (STORED | PUSHED_BACK))
            pause_ms = 0;
        pause_ms = 2 * pause_ms + PAUSE_MIN_MS;
        pause_ms = pause_ms < max_ms ? pause_ms : max_ms;
        while (!f->must_stop && when_boot_ms() < now_ms + pause_ms)
            sleep_until(f, now_ms + pause_ms);
    }
}

/* ---- start and stop ---------------------------------------------------- */

/* The default is the same for a standby and differs between databases. */
static void choose_client_id(struct forward *f)
{
    const char *given = f->section->keys.forward.mqtt.client_id;
    uint32_t hash = 2166136261u; /* FNV-1a */

    for (const char *c = sqlite3_db_filename(f->store.converter.db, "main");
         *c != '\0'; c++)
        hash = (hash ^ (unsigned char)*c) * 16777619u;
    if (given != NULL)
        (void)snprintf(f->client_id, sizeof(f->client_id), "%s", given);
    else
        (void)snprintf(f->client_id, sizeof(f->client_id), "postbag-%08lx-%s",
            (unsigned long)hash, f->section->name);
}

static int start(struct forward *f, const struct config *c)
{
    const struct postbag_port *port = f->port;
    struct postbag_fault why = {0};
    int err = forward_store_open(&f->store, f->engine, &why);

    if (err != POSTBAG_OK)
        return err == POSTBAG_EBUSY ? CLI_LOCKED
                                    : cli_fail(c->engine.db_path, &why);
    choose_client_id(f);
    int code = forward_transport(c, f->section, f->client_id, &f->transport);
    if (code != CLI_OK)
        return code;
    if (port->wake_new(port->ctx, &f->wake) != POSTBAG_OK ||
        port->thread_start(
            port->ctx, &f->thread, "postbag-forward", 0, run, f) != POSTBAG_OK)
        return cli_complain(CLI_ERROR, "cannot start a forward's thread");
    return CLI_OK;
}

int forwards_start(struct forward **out, const struct config *c,
    struct postbag *engine, const char *name)
{
    int code = CLI_OK;

    for (int i = 0; i < c->section_count && code == CLI_OK; i++) {
        const struct section *s = &c->sections[i];

        if (s->type != SECTION_FORWARD)
            continue;
        struct forward *f = malloc(sizeof(*f));
        if (f == NULL)
            return cli_complain(CLI_ERROR, "out of memory");
        *f = (struct forward){
            .next = *out,
            .section = s,
            .database = name,
            .port = c->engine.port,
            .engine = engine,
            .store.converter = {.keys = &s->keys.forward, .engine = &c->engine},
            .callbacks = {.ctx = f,
                .up = on_up,
                .lost = on_lost,
                .arrived = on_arrived,
                .subscribed = on_subscribed},
        };
        *out = f;
        code = start(f, c);
    }
    return code;
}

void forwards_stop(struct forward **list)
{
    while (*list != NULL) {
        struct forward *f = *list;

        *list = f->next;
        f->must_stop = 1;
        if (f->thread != NULL) {
            f->port->wake(f->port->ctx, f->wake);
            f->port->thread_join(f->port->ctx, f->thread);
        }
        if (f->wake != NULL)
            f->port->wake_free(f->port->ctx, f->wake);
        if (f->transport != NULL)
            f->transport->ops->destroy(f->transport);
        forward_store_close(&f->store);
        sqlite3_free(f->recorded_filter);
        free(f);
    }
}
