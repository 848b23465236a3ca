/* SPDX-License-Identifier: MIT */
/*
 * A frame becomes one row for each consumer that it matches, all in one FULL
 * transaction.  Only then may it be acknowledged.  duplicates.c decides whether
 * a row is new.
 *
 * A command that can never be handled (no id, too large) is stored as dead and
 * acknowledged, because the broker would otherwise redeliver it for ever.
 *
 * Owned by the transport's callback thread, except for the counters.
 */
#include "inbox/receiver.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "base/mem.h"
#include "base/topicfilter.h"
#include "base/utf8.h"
#include "db/db.h"
#include "db/wal.h"
#include "db/write_turn.h"
#include "inbox/deferral.h"
#include "inbox/duplicates.h"
#include "inbox/headers.h"
#include "inbox/inbox_room.h"
#include "inbox/job_store.h"
#include "inbox/refusal.h"
#include "inbox/reply.h"
#include "inbox/retained.h"
#include "inbox/rpc.h"

/* Of one frame, until its commit. */
struct tally {
    uint32_t accepted;
    uint32_t duplicates;
    uint32_t json_repeats; /* duplicates by an id in the payload */
    uint32_t conflicts;
    uint32_t dead;
    uint32_t unanswerable; /* accepted, but its template could not be filled */
    char
        forbidden[128]; /* the reply topic of an accepted one, if not allowed */
    uint32_t withdrawn; /* jobs that the service no longer lists */
    struct inbox_fill before; /* the inbox without this frame */
};

struct receiver {
    struct inbox_config config;
    struct db db;
    struct inbox_store inbox;
    struct identifier identifier;
    struct postbag_writer *writer; /* of replies */
    struct deferral deferral;
    struct arena rpc_topic; /* the response topic by rpc.h, or ... */
    char reply_topic[TEMPLATE_RESULT_SIZE]; /* ... by a template */
    const char *forbidden; /* one of those, if reply_topics forbids it */
    char bad_expiry[HEADERS_EXPIRY_SIZE]; /* of the last frame */
    uint8_t boot[16];
    struct stmt fill;
    int has_warned_of_health;
    uint32_t own_count; /* our own messages that came back ... */
    int64_t own_end_us; /* ... in the period that ends then */
    int has_refused;
    uint32_t refused_generation;
    struct refusal refusal;
    atomic_uint accepted;
    atomic_uint duplicates;
    atomic_uint conflicts;
    _Atomic(const char *) conflict_place; /* of the last conflict's id */
    int has_warned_of_repeat;
    atomic_uint dead;
    atomic_uint nacks;
    atomic_uint unmatched;
    uint32_t logged_conflicts; /* these three: the engine's thread */
    uint32_t logged_dead;
    struct log_limit log_limit;
};

enum { LOG_INTERVAL_US = 60 * 1000 * 1000 };

static void hook(const struct receiver *r, const char *point)
{
    const struct postbag_port *port = r->config.port;

    if (port->hook != NULL)
        port->hook(port->ctx, point);
}

/* ---- open and close ---------------------------------------------------- */

static int open_writer(struct receiver *r)
{
    const char *topics = r->config.reply_topics;
    int err = postbag__writer_open(&r->writer, r->db.handle, r->config.port,
        r->config.shared, &r->db.fault);
    if (err == POSTBAG_OK)
        r->writer->reply_topics = topics == NULL ? "" : topics;
    return err;
}

static int start(struct receiver *r)
{
    const struct postbag_port *port = r->config.port;
    int err = port->boot_id(port->ctx, r->boot);

    if (err != POSTBAG_OK)
        return postbag__fail(&r->db.fault, err, "the port has no boot id");
    err = postbag__db_open(&r->db, r->config.db_path,
        DB_WRITE | postbag__shared_traits(r->config.shared), DB_FULL,
        r->config.accept_ms);
    if (err == POSTBAG_OK)
        err = postbag__guard_open(&r->db, port);
    if (err != POSTBAG_OK)
        return err;
    r->identifier.max_payload = r->config.max_payload;
    postbag__inbox_open(&r->inbox, &r->db);
    err = postbag__inbox_fill_prepare(&r->db, &r->fill);
    if (err == POSTBAG_OK)
        err = postbag__deferral_open(&r->deferral, &r->db);
    if (err == POSTBAG_OK)
        err = postbag__identifier_open(&r->identifier, &r->db, port,
            r->config.identity, r->config.no_identity);
    return err == POSTBAG_OK ? open_writer(r) : err;
}

int postbag__receiver_open(struct receiver **out, const struct inbox_config *c,
    struct postbag_fault *why)
{
    struct receiver *r = postbag__alloc(sizeof(*r));
    int err;

    *out = NULL;
    if (r == NULL)
        return postbag__fail(why, POSTBAG_ENOMEM, "no memory for a receiver");
    r->config = *c;
    err = start(r);
    if (err != POSTBAG_OK) {
        (void)postbag__pass(why, &r->db.fault);
        postbag__receiver_close(r);
        return err;
    }
    r->config.db_path = NULL;
    *out = r;
    return POSTBAG_OK;
}

void postbag__receiver_close(struct receiver *r)
{
    if (r == NULL)
        return;
    r->log_limit.next_us = 0; /* log what the rate limit has held back */
    (void)postbag__receiver_log(r, 0);
    postbag_writer_close(r->writer);
    postbag__identifier_close(&r->identifier);
    postbag__deferral_close(&r->deferral);
    postbag__finish(&r->fill);
    postbag__inbox_close(&r->inbox);
    postbag__db_close(&r->db);
    postbag__arena_free(&r->rpc_topic);
    postbag__free(r);
}

/* ---- from frame to rows ------------------------------------------------ */

/* 1 if text is a whole number that fits. */
static int read_number(const char *text, int64_t *out)
{
    char *end;
    long long n;

    if (text == NULL || text[0] == '\0')
        return 0;
    errno = 0;
    n = strtoll(text, &end, 10);
    *out = n;
    return errno == 0 && *end == '\0';
}

static void fill_payload(const struct receiver *r, struct inbox_arrival *a,
    const struct postbag_frame *f)
{
    if (r->config.max_payload != 0 && f->payload_len > r->config.max_payload) {
        a->dead = "payload is larger than max_payload";
        return;
    }
    a->payload = f->payload == NULL ? "" : f->payload;
    a->payload_len = f->payload_len;
    a->payload_is_text =
        f->is_text && postbag__utf8_is_valid(a->payload, a->payload_len);
}

static int may_reply(const struct receiver *r, const char *topic)
{
    return topic != NULL &&
           postbag__filters_match(r->writer->reply_topics, topic);
}

static const char *reply_template(
    const struct receiver *r, const struct consumer *who)
{
    return who->reply_topic != NULL ? who->reply_topic
                                    : r->identifier.rule->reply_topic;
}

/* A template overrides what the command says.  The topic of a service or an RPC
 * is used only if reply_topics allows it, because nobody asked for it. */
static int find_response_topic(
    struct receiver *r, const struct consumer *who, const char **out)
{
    const struct postbag_frame *f = &r->identifier.event.frame;
    const char *text = reply_template(r, who);
    const char *rpc = postbag__rpc_response_topic(&r->rpc_topic, f->topic);
    int err;

    *out = f->response_topic;
    r->forbidden = NULL;
    if (r->rpc_topic.err != POSTBAG_OK)
        return postbag__fail(
            &r->db.fault, POSTBAG_ENOMEM, "no memory for the response topic");
    if (text == NULL) {
        if (*out == NULL && may_reply(r, rpc))
            *out = rpc;
        else if (*out == NULL)
            r->forbidden = rpc;
        return POSTBAG_OK;
    }
    err = postbag__identifier_expand(&r->identifier, text, r->reply_topic);
    if (r->reply_topic[0] == '\0')
        *out = NULL;
    else if (who->reply_topic != NULL || may_reply(r, r->reply_topic))
        *out = r->reply_topic;
    else if (*out == NULL)
        r->forbidden = r->reply_topic;
    return err;
}

static int has_nul(const char *text)
{
    return text != NULL && strstr(text, POSTBAG_ENCODED_NUL) != NULL;
}

static int frame_has_nul(const struct postbag_frame *f)
{
    for (size_t i = 0; i < f->property_count; i++)
        if (has_nul(f->properties[i].name) || has_nul(f->properties[i].value))
            return 1;
    return has_nul(f->topic) || has_nul(f->content_type) ||
           has_nul(f->response_topic);
}

static void fill_arrival(struct receiver *r, struct inbox_arrival *a,
    const struct postbag_frame *f, const struct identity *identity)
{
    memset(a, 0, sizeof(*a));
    a->source = identity->source;
    a->id = identity->id;
    a->id_len = identity->id_len;
    a->id_is_text = identity->id_is_text;
    a->content_hash = identity->stable;
    if (!identity->found)
        a->dead = identity->missing;
    if (frame_has_nul(f))
        a->dead = "the topic or a property contains a NUL character";
    fill_payload(r, a, f);
    a->topic = f->topic;
    a->content_type = f->content_type;
    a->key = postbag__frame_property(f, "partitionkey");
    a->has_key_version =
        read_number(postbag__frame_property(f, "keyversion"), &a->key_version);
    a->is_retained = f->retain != 0;
    a->correlation = f->correlation;
    a->correlation_len = f->correlation_len;
    a->expires_ms = (int64_t)f->expiry_s * 1000;
    if (f->expiry_s == 0)
        a->expires_ms = (int64_t)r->identifier.rule->ttl_s * 1000;
    a->now = postbag__inbox_now(r->config.port, r->boot);
}

/* A frame as one consumer sees it. */
struct view {
    const struct consumer *who;
    struct identity identity;
    struct inbox_arrival arrival;
    char *headers;
};

static int has_options(const struct consumer *who)
{
    return who->identity != NULL || who->no_identity != NULL ||
           who->reply_topic != NULL;
}

/* Consumers without options of their own share a view. */
static int make_view(struct receiver *r, const struct postbag_frame *f,
    const struct consumer *who, struct view *v)
{
    struct identifier *i = &r->identifier;
    int err;

    if (v->who == who ||
        (v->who != NULL && !has_options(v->who) && !has_options(who)))
        return POSTBAG_OK;
    v->who = who;
    i->rule = postbag__request_rule(r->config.consumers->profile, f->topic);
    i->own_identity = who->identity;
    i->own_no_identity = who->no_identity;
    err = postbag__identify(i, f, &v->identity);
    if (err != POSTBAG_OK)
        return err;
    fill_arrival(r, &v->arrival, &i->event.frame, &v->identity);
    if (v->headers == NULL && postbag__headers_make(&i->event.frame, i->rule,
                                  &v->headers, r->bad_expiry) != POSTBAG_OK)
        return postbag__fail(
            &r->db.fault, POSTBAG_ENOMEM, "no memory for the headers");
    v->arrival.headers = v->headers;
    return find_response_topic(r, who, &v->arrival.response_topic);
}

/* ---- one transaction --------------------------------------------------- */

/* A reply that cannot be put (as when its topic is not allowed) is
 * missed by its sender only, who may ask once more.  The command is accepted
 * all the same, unless SQLite has rolled back what was accepted with it. */
static int answer_again(struct receiver *r, const struct inbox_arrival *a)
{
    int err;

    /* Nobody waits for the answer to a retained copy; and an answer on the
     * command's own topic might come back as the next duplicate. */
    if (a->is_retained || a->response_topic == NULL ||
        strcmp(a->response_topic, a->topic) == 0)
        return POSTBAG_OK;
    err = postbag__reply_again(r->writer, a);
    if (err == POSTBAG_OK)
        return err;
    if (!postbag__in_transaction(&r->db))
        return postbag__pass(&r->db.fault, &r->writer->db.fault);
    postbag__reply_report_unsent(&r->config,
        "cannot queue the reply to a duplicate command", &r->writer->db.fault);
    return POSTBAG_OK;
}

static int store_row(struct receiver *r, const struct consumer *who,
    struct inbox_arrival *a, const struct identity *identity, struct tally *t)
{
    enum inbox_accepted what;
    size_t bytes =
        a->payload_len + (a->headers == NULL ? 0 : strlen(a->headers));
    /* also for a duplicate: counting it rewrites the row */
    int err = postbag__inbox_check_room(
        &r->writer->gauge.room, &t->before, (int64_t)bytes);

    if (err != POSTBAG_OK)
        return postbag__pass(&r->db.fault, &r->writer->db.fault);
    err = postbag__deferral_check(&r->deferral, who, a);
    if (err == POSTBAG_OK)
        err = postbag__store_unless_duplicate(
            &r->inbox, a, &r->identifier, identity, &what);
    if (err != POSTBAG_OK)
        return err;
    switch (what) {
    case INBOX_NEW:
        if (a->dead == NULL) {
            t->accepted++;
            t->unanswerable +=
                r->reply_topic[0] == '\0' && reply_template(r, who) != NULL;
            if (r->forbidden != NULL)
                postbag__printable(
                    t->forbidden, sizeof(t->forbidden), r->forbidden);
            return postbag__deferral_stored(&r->deferral, who, a);
        }
        t->dead++;
        break;
    case INBOX_DUPLICATE:
        t->duplicates++;
        t->json_repeats += identity->place != NULL &&
                           strncmp(identity->place, "json:", 5) == 0;
        return answer_again(r, a);
    case INBOX_CONFLICT:
        t->conflicts++;
        r->conflict_place = identity->place;
        break;
    case INBOX_DUPLICATE_CONFLICT:
        t->duplicates++;
        break;
    }
    return POSTBAG_OK;
}

/* A retained command that cannot be handled is not recorded: with other
 * options it may be. */
static int store_for(struct receiver *r, const struct consumer *who,
    struct inbox_arrival a, const struct identity *identity, struct tally *t)
{
    int is_known = 0;
    int err = POSTBAG_OK;

    a.consumer = who->name;
    if (r->identifier.rule->names_next) {
        int count = postbag__jobs_withdraw_others(&r->db, &a, identity->found);

        if (count < 0)
            return count;
        t->withdrawn += (uint32_t)count;
        if (!identity->found)
            return POSTBAG_OK;
    }
    /* The message that clears a retained command is no command. */
    if (!identity->found && r->identifier.event.frame.payload_len == 0) {
        int found = postbag__retained_has_topic(&r->db, who->name, a.topic);

        if (found != 0)
            return found < 0 ? found : POSTBAG_OK;
    }
    if (a.is_retained && a.dead == NULL)
        err = postbag__retained_note(&r->db, r->config.port, who->name,
            &r->identifier.event.frame, identity, &is_known);
    if (err != POSTBAG_OK || is_known) {
        t->duplicates++;
        return err;
    }
    err = store_row(r, who, &a, identity, t);
    return err == POSTBAG_OK ? postbag__feedback_register(&r->inbox.feedback,
                                   who, r->config.loop_limit)
                             : err;
}

/* Our own health message and last will are no commands, except for a consumer
 * that subscribes to exactly that topic. */
static int is_own_health(const struct receiver *r, const char *topic)
{
    return r->config.health_topic != NULL &&
           strcmp(topic, r->config.health_topic) == 0;
}

static int is_for(
    const struct receiver *r, const struct consumer *who, const char *topic)
{
    return is_own_health(r, topic)
               ? strcmp(who->filter, topic) == 0
               : postbag__filter_matches(who->filter, topic);
}

/* A frame gets in whole while there is room, be it larger than the limit: it
 * would else be delivered for ever. */
static int check_room(
    struct receiver *r, const struct inbox_fill *before, const struct tally *t)
{
    if (t->accepted == 0)
        return POSTBAG_OK;
    if (before->max_rows > 0 && before->rows >= before->max_rows)
        return postbag__fail(&r->db.fault, POSTBAG_EFULL,
            "inbox is full: %lld unfinished commands and claims reach"
            " inbox_max_rows",
            (long long)before->rows);
    if (before->max_bytes > 0 && before->bytes >= before->max_bytes)
        return postbag__fail(&r->db.fault, POSTBAG_EFULL,
            "inbox is full: %lld bytes of unfinished commands reach"
            " inbox_max_bytes",
            (long long)before->bytes);
    return POSTBAG_OK;
}

static int store_all(struct receiver *r, const struct postbag_frame *f,
    struct view *v, struct tally *t)
{
    const struct consumers *c = r->config.consumers;
    int err = postbag__inbox_fill_read(&r->fill, &t->before);

    for (size_t i = 0; i < c->count && err == POSTBAG_OK; i++) {
        if (!is_for(r, &c->list[i], f->topic))
            continue;
        err = make_view(r, f, &c->list[i], v);
        if (err == POSTBAG_OK)
            err = store_for(r, &c->list[i], v->arrival, &v->identity, t);
    }
    return err == POSTBAG_OK ? check_room(r, &t->before, t) : err;
}

static int end(struct receiver *r, int err)
{
    err = postbag__turn_end(&r->db, r->config.shared, err);
    if (err == POSTBAG_OK)
        postbag__writer_committed(r->writer, 1);
    else
        postbag_rollback(r->writer); /* it forgets the replies that were put */
    return err;
}

/* The first view is made before the write lock is taken. */
static int store(struct receiver *r, const struct postbag_frame *f,
    const struct consumer *first, uint32_t wait_ms, struct tally *t)
{
    struct view v = {0};
    int err = make_view(r, f, first, &v);

    if (err == POSTBAG_OK)
        err = postbag__turn_begin_within(
            &r->db, r->config.shared, DB_FULL, wait_ms);
    if (err == POSTBAG_OK) {
        err = store_all(r, f, &v, t);
        hook(r, "accept.stored");
        err = end(r, err);
        hook(r, "accept.committed");
    }
    if (err == POSTBAG_ENOSPC)
        postbag__note_full(r->config.shared);
    postbag__free(v.headers);
    return err;
}

/* ---- accept ------------------------------------------------------------ */

static const struct consumer *first_consumer(
    const struct receiver *r, const struct postbag_frame *f)
{
    const struct consumers *c = r->config.consumers;

    for (size_t i = 0; i < c->count; i++)
        if (is_for(r, &c->list[i], f->topic))
            return &c->list[i];
    return NULL;
}

static void warn_of_health(struct receiver *r, const char *topic)
{
    if (r->has_warned_of_health || !is_own_health(r, topic))
        return;
    r->has_warned_of_health = 1;
    postbag__log(&r->config.log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "our own health message comes back as a command and is ignored: a"
        " consumer's filter matches health_topic %s",
        r->config.health_topic);
}

/* A loop that passes through another thread or program cannot be told from
 * commands that are meant, so it is only reported. */
static void warn_of_own_output(struct receiver *r)
{
    enum { MANY = 256, PERIOD_S = 600 };
    const struct postbag_port *port = r->config.port;
    const struct postbag_frame *f = &r->identifier.event.frame;
    const char *sequence = postbag__frame_property(f, "sequence");
    char topic[128];
    int64_t now_us;

    if (sequence == NULL ||
        postbag__feedback_is_own(&r->inbox.feedback, sequence) != 1)
        return;
    now_us = port->mono_us(port->ctx);
    if (now_us >= r->own_end_us) {
        r->own_end_us = now_us + (int64_t)PERIOD_S * 1000000;
        r->own_count = 0;
    }
    if (++r->own_count != MANY)
        return;
    postbag__printable(topic, sizeof(topic), f->topic);
    postbag__log(&r->config.log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "%d of our own messages came back as commands within %d s, the last"
        " on %s: unless that is intended, it is a feedback loop",
        MANY, PERIOD_S, topic);
}

static void warn_of_expirytime(struct receiver *r)
{
    postbag__log(&r->config.log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "a command's expirytime \"%s\" is ignored: it is not a time such as"
        " 2030-01-31T12:00:00Z",
        r->bad_expiry);
}

static void warn_of_reply_topic(struct receiver *r, const char *topic)
{
    char text[128];

    postbag__printable(text, sizeof(text), topic);
    postbag__log(&r->config.log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "a command gets no reply: a value for its reply topic is missing or not"
        " allowed there; it came on %s",
        text);
}

/* Without DUP, it is the sender that has repeated it, perhaps as a new command. */
static void warn_of_repeat(struct receiver *r, const struct postbag_frame *f)
{
    char topic[128];

    if (f->dup || f->retain || r->has_warned_of_repeat ||
        !r->identifier.is_default)
        return;
    r->has_warned_of_repeat = 1;
    postbag__printable(topic, sizeof(topic), f->topic);
    postbag__log(&r->config.log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "a command on %s is ignored as a duplicate; if the id in its payload"
        " names a device, set option identity",
        topic);
}

static void count(struct receiver *r, const struct tally *t)
{
    atomic_fetch_add(&r->accepted, t->accepted);
    atomic_fetch_add(&r->duplicates, t->duplicates);
    atomic_fetch_add(&r->conflicts, t->conflicts);
    atomic_fetch_add(&r->dead, t->dead);
}

int postbag__receiver_refuse(struct receiver *r, uint32_t generation,
    const struct postbag_frame *f, int err)
{
    postbag__refusal_note(&r->refusal, f);
    r->has_refused = 1;
    r->refused_generation = generation;
    atomic_fetch_add(&r->nacks, 1);
    postbag__log_fault(&r->config.log, POSTBAG_LOG_WARNING,
        "a command could not be stored and is not acknowledged", &r->db.fault);
    return err;
}

int postbag__receiver_store(
    struct receiver *r, const struct postbag_frame *f, uint32_t wait_ms)
{
    const struct postbag_port *port = r->config.port;
    const struct consumer *first = first_consumer(r, f);
    struct tally tally = {0};
    int err;

    if (first == NULL) {
        atomic_fetch_add(&r->unmatched, 1);
        warn_of_health(r, f->topic);
        return POSTBAG_OK;
    }
    err = store(r, f, first, wait_ms, &tally);
    if (err != POSTBAG_OK)
        return err;
    count(r, &tally);
    warn_of_own_output(r);
    if (tally.accepted > 0 && r->bad_expiry[0] != '\0')
        warn_of_expirytime(r);
    if (tally.json_repeats > 0)
        warn_of_repeat(r, f);
    if (tally.unanswerable > 0)
        warn_of_reply_topic(r, f->topic);
    if (tally.forbidden[0] != '\0')
        postbag__log(&r->config.log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "a command gets no reply: option reply_topics does not allow %s",
            tally.forbidden);
    if (tally.withdrawn > 0)
        postbag__log(&r->config.log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "the service no longer lists a stored job, as after a cancel: it"
            " expires unless its current run succeeds");
    for (size_t i = 0; tally.accepted > 0 && i < r->config.wake_count; i++)
        port->wake(port->ctx, r->config.wakes[i]);
    return POSTBAG_OK;
}

static void report_overtaken(struct receiver *r)
{
    const struct postbag_port *port = r->config.port;

    if (r->config.shared != NULL)
        (void)postbag__meter_count(&r->config.shared->meter.commands_overtaken,
            port->mono_us(port->ctx));
    postbag__log(&r->config.log, POSTBAG_LOG_WARNING, POSTBAG_OK,
        "a new command arrived before the refused one on %s: the broker has"
        " dropped that, or will resend it out of order",
        r->refusal.topic);
}

int postbag__receiver_accept(
    struct receiver *r, uint32_t generation, const struct postbag_frame *f)
{
    uint32_t accepted = r->accepted;
    int err;

    if (r->has_refused && generation == r->refused_generation)
        return POSTBAG_ESTATE;
    err = postbag__receiver_store(r, f, r->config.accept_ms);
    if (err != POSTBAG_OK)
        return postbag__receiver_refuse(r, generation, f, err);
    if (postbag__refusal_is_overtaken(&r->refusal, f, r->accepted != accepted))
        report_overtaken(r);
    return POSTBAG_OK;
}

static void log_conflicts(struct receiver *r, uint32_t conflicts)
{
    char origin[IDENTITY_ORIGIN_SIZE];

    postbag__identity_origin(origin, r->conflict_place);
    postbag__log(&r->config.log, POSTBAG_LOG_WARNING, 0,
        "commands stored as dead, since they arrived under the same id with "
        "other"
        " content: %lu (last %s)",
        (unsigned long)conflicts, origin);
}

int64_t postbag__receiver_log(struct receiver *r, int64_t now_us)
{
    uint32_t conflicts = atomic_load(&r->conflicts) - r->logged_conflicts;
    uint32_t dead = atomic_load(&r->dead) - r->logged_dead;

    if (conflicts == 0 && dead == 0)
        return INT64_MAX;
    if (!postbag__log_allow(&r->log_limit, now_us, LOG_INTERVAL_US))
        return r->log_limit.next_us;
    if (conflicts > 0)
        log_conflicts(r, conflicts);
    if (dead > 0)
        postbag__log(&r->config.log, POSTBAG_LOG_WARNING, 0,
            "commands stored as dead, since they cannot be handled (no id where"
            " option identity looks, too large, or version refused): %lu",
            (unsigned long)dead);
    r->logged_conflicts += conflicts;
    r->logged_dead += dead;
    return INT64_MAX;
}

void postbag__receiver_counts(struct receiver *r, struct receiver_counts *out)
{
    out->accepted = atomic_load(&r->accepted);
    out->duplicates = atomic_load(&r->duplicates);
    out->conflicts = atomic_load(&r->conflicts);
    out->dead = atomic_load(&r->dead);
    out->nacks = atomic_load(&r->nacks);
    out->unmatched = atomic_load(&r->unmatched);
}
