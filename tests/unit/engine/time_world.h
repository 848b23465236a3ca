/* SPDX-License-Identifier: MIT */
/*
 * A gateway on simulated clocks, with a mock back end that answers its questions.  Each
 * message carries the true time of its put.  The rows of Python, Node and plain SQL are
 * imitations; backend/test_true_times.py has the real ones.
 */
#ifndef POSTBAG_TESTS_TIME_WORLD_H
#define POSTBAG_TESTS_TIME_WORLD_H

#include "base/rfc3339.h"
#include "engine_fixture.h"
#include "postbag/inbox.h"

#define HOUR_MS INT64_C(3600000)
#define FIRST_BOOT_MS INT64_C(1800000000000)
#define IN_1970 INT64_MIN

enum way { BY_C, BY_PYTHON, BY_NODE, BY_SQL, WAYS };
enum { TICK_MS = 100, MOST_QUESTIONS = 64, MOST_ROWS = 2048 };

struct dated {
    int64_t true_ms;
    int sends;
    /* Of the last send. */
    long long seq;
    int is_ignored; /* it names itself as its predecessor */
    int64_t error_ms, sent_ms;
    char quality[16];
};

static struct time_world {
    struct engine_fixture *d;
    int64_t true_start_ms, own_start_ms; /* of this boot, by each clock */
    int is_unsynced, is_presumed;
    int only_sends;                 /* the relay takes no commands */
    void (*set_up_consumers)(void); /* optional */
    int is_back_end_away;
    int64_t up_ms, down_ms; /* the delays of a question, and of its answer */
    struct {
        char text[512];
        int64_t time_ms, due_ms;
    } questions[MOST_QUESTIONS];
    int question_count, time_questions;
    struct dated rows[MOST_ROWS];
    int row_count;
    struct {
        int64_t end_ms, arrived_ms, ran_ms;
        int turn; /* 1 if it was the first to run */
        uint8_t boot;
    } commands[MOST_ROWS];
    int command_count, run_count;
    void (*check)(const struct dated *row); /* optional, for each send */
} world;

static inline int64_t uptime_ms(void)
{
    return world.d->sim.mono_us / 1000;
}

static inline int64_t true_ms(void)
{
    return world.true_start_ms + uptime_ms();
}

static inline int64_t world_wall_ms(void *ctx)
{
    (void)ctx;
    return world.own_start_ms + uptime_ms();
}

static inline int world_is_unsynced(void *ctx)
{
    (void)ctx;
    return world.is_unsynced;
}

static inline int world_is_presumed(void *ctx)
{
    (void)ctx;
    return world.is_presumed;
}

/* Gives the unsynchronized clock this error. */
static inline void set_clock(int64_t error_ms)
{
    world.own_start_ms =
        error_ms == IN_1970 ? 0 : world.true_start_ms + error_ms;
    world.is_unsynced = 1;
}

static inline void synchronize(void)
{
    set_clock(0);
    world.is_unsynced = world.is_presumed = 0;
}

static inline void hear_question(void *ctx, const struct postbag_frame *f)
{
    int n = world.question_count;

    (void)ctx;
    if (strcmp(f->topic, "r/ask") != 0 || n == MOST_QUESTIONS)
        return;
    (void)snprintf(world.questions[n].text, sizeof(world.questions[n].text),
        "%.*s", (int)f->payload_len, (const char *)f->payload);
    world.time_questions += strstr(world.questions[n].text, "doctor") != NULL;
    world.questions[n].time_ms = true_ms() + world.up_ms;
    world.questions[n].due_ms = true_ms() + world.up_ms + world.down_ms;
    world.question_count += !world.is_back_end_away;
}

static inline void hear_message(void *ctx, const struct fake_sent *s)
{
    int64_t time_ms = 0;

    hear_question(ctx, s->frame);
    if (strcmp(s->topic, "r/ask") == 0)
        return;
    struct dated *row = &world.rows[strtol(s->payload, NULL, 10)];

    row->quality[0] = '\0';
    row->seq = s->seq;
    row->is_ignored = 0;
    for (size_t i = 0; i < s->frame->property_count; i++) {
        const struct postbag_property *p = &s->frame->properties[i];

        if (strcmp(p->name, "time") == 0)
            assert_true(postbag__iso8601_read(p->value, &time_ms));
        if (strcmp(p->name, "timequality") == 0)
            (void)snprintf(row->quality, sizeof(row->quality), "%s", p->value);
        if (strcmp(p->name, "sequenceafter") == 0)
            row->is_ignored = strtoll(p->value, NULL, 10) == s->seq;
    }
    row->sends++;
    row->error_ms = llabs(time_ms - row->true_ms);
    row->sent_ms = true_ms();
    if (world.check != NULL)
        world.check(row);
}

/* Returns the ranges of all numbers except those of the ignored messages, as JSON. */
static inline const char *stored_ranges(void)
{
    static char text[MOST_ROWS * 16];
    long long low = 0;
    char *end = text + sprintf(text, "[");

    for (int i = 0; i < world.row_count; i++) {
        if (!world.rows[i].is_ignored)
            continue;
        if (low < world.rows[i].seq)
            end += sprintf(end, "[%lld,%lld],", low, world.rows[i].seq - 1);
        low = world.rows[i].seq + 1;
    }
    (void)sprintf(end, "[%lld,%d]]", low, INT32_MAX);
    return text;
}

static inline void answer_questions(void)
{
    struct fake_transport *out = world.d->out;
    int kept = 0;

    for (int i = 0; i < world.question_count; i++) {
        struct postbag_frame f = {.topic = "r/answer"};

        if (world.questions[i].due_ms > true_ms()) {
            world.questions[kept++] = world.questions[i];
            continue;
        }
        f.payload = sql_text(world.d->t.app,
            "SELECT json_object('stream', q ->> 'stream', 'nonce', q ->> "
            "'nonce', 'have', json('%s'), 'time_ms', %lld)"
            " FROM (SELECT '%s' AS q)",
            stored_ranges(), (long long)world.questions[i].time_ms,
            world.questions[i].text);
        f.payload_len = strlen(f.payload);
        if (out->is_up)
            assert_ok(
                out->up->arrived(out->up->ctx, out->connect.generation, &f));
        world.d->sim.is_woken = 1;
    }
    world.question_count = kept;
}

static inline enum postbag_outcome note_run(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    long n = strtol(cmd->topic + strlen("cmd/"), NULL, 10);

    (void)ctx;
    (void)w;
    world.commands[n].ran_ms = true_ms();
    world.commands[n].turn = ++world.run_count;
    return POSTBAG_DONE;
}

static inline void work(void)
{
    for (int did = !world.only_sends; did;)
        assert_ok(postbag_work(world.d->p, &did));
}

/* Lets the time pass, with or without a relay. */
static inline void live_ms(int64_t ms)
{
    struct engine_fixture *d = world.d;
    int64_t end_ms = uptime_ms() + ms;

    if (d->p == NULL)
        d->sim.mono_us += ms * 1000;
    while (uptime_ms() < end_ms) {
        int64_t left_ms = end_ms - uptime_ms();
        int64_t tick_ms = world.question_count > 0 || left_ms < 3000 ? TICK_MS
                          : left_ms < 120000                         ? 500
                                                                     : 60000;

        answer_questions();
        step_ms(d, 1);
        work();
        if (world.question_count > 0 && tick_ms > TICK_MS)
            tick_ms = TICK_MS;
        step_ms(d, (tick_ms < left_ms ? tick_ms : left_ms) - 1);
    }
}

static inline void start_relay(void)
{
    struct engine_fixture *d = world.d;

    if (d->destroyed != 0) {
        d->out = fake_transport_new();
        d->out->destroyed = &d->destroyed;
        d->out->auto_settle = 1;
        d->c.transport = &d->out->base;
        d->destroyed = 0;
    }
    d->in = NULL;
    d->c.inbound = NULL;
    if (!world.only_sends)
        add_inbound(d);
    d->out->on_value = hear_question;
    d->out->on_send = hear_message;
    d->out->auto_up = 0;
    open_engine(d);
    if (!world.only_sends)
        assert_ok(postbag_on(d->p, "commands", "cmd/#", note_run, NULL));
    if (world.set_up_consumers != NULL)
        world.set_up_consumers();
    step_ms(d, 1);
    d->out->auto_up = 1;
    fake_come_up(d->out);
    step_ms(d, 9);
}

static inline void stop_relay(void)
{
    postbag_close(world.d->p);
    world.d->p = NULL;
    world.question_count = 0;
}

static inline void break_link(void)
{
    world.d->out->connect_err = POSTBAG_ELINK;
    if (world.d->out->is_up)
        fake_lose(world.d->out, POSTBAG_ELINK, 0);
    step_ms(world.d, 1);
}

static inline void mend_link(void)
{
    world.d->out->connect_err = POSTBAG_OK;
    while (!world.d->out->is_up)
        step_ms(world.d, 10);
}

/* The relay stays stopped. */
static inline void reboot(int64_t error_ms)
{
    stop_relay();
    world.true_start_ms = true_ms() + HOUR_MS / 3;
    world.d->sim.mono_us = 20000000;
    world.d->sim.boot++;
    set_clock(error_ms);
}

static inline void put_by_writer(const char *topic, int priority)
{
    struct postbag_writer *w = NULL;
    char text[16];
    const struct postbag_writer_config options = {.db = world.d->t.app,
        .allow_no_busy_timeout = 1,
        .struct_size = sizeof(options),
        .port = &world.d->sim.port};
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic = topic,
        .payload = text,
        .payload_len =
            (size_t)snprintf(text, sizeof(text), "%d", world.row_count),
        .priority = (unsigned)priority};

    assert_ok(postbag_writer_open(&w, &options, NULL));
    assert_ok(postbag_end(w, postbag_begin(w) || postbag_put(w, &m, NULL)));
    postbag_writer_close(w);
}

static inline const struct dated *put_as(
    enum way way, const char *topic, int priority)
{
    char columns[64] = "NULL, NULL";
    unsigned long long boot = world.d->sim.boot * UINT64_C(0x0101010101010101);

    assert_true(world.row_count < MOST_ROWS);
    world.rows[world.row_count].true_ms = true_ms();
    if (way != BY_SQL)
        (void)snprintf(columns, sizeof(columns), "x'%016llx00%s', %lld", boot,
            way == BY_NODE      ? "01"
            : world.is_unsynced ? ""
                                : "00",
            (long long)uptime_ms());
    if (way == BY_C)
        put_by_writer(topic, priority);
    else
        sql_run(world.d->t.app,
            "INSERT INTO outbox(topic, payload, priority, created_ms, boot,"
            " mono_ms) VALUES ('%s', '%d', %d, %lld, %s)",
            topic, world.row_count, priority, (long long)world_wall_ms(NULL),
            columns);
    if (world.d->p != NULL)
        postbag_wake(world.d->p);
    return &world.rows[world.row_count++];
}

/* Delivers a command without a Message Expiry, and returns its number.  `name` is the
 * property that has its deadline, or gives it a key. */
static inline int send_with(const char *name, int64_t left_ms)
{
    struct fake_transport *in = world.d->in;
    int n = world.command_count++;
    char topic[16];
    char end[RFC3339_SIZE];
    const struct postbag_property properties[] = {{"id", topic}, {name, end}};
    const struct postbag_frame f = {
        .topic = topic, .properties = properties, .property_count = 2};

    assert_true(n < MOST_ROWS);
    world.commands[n].end_ms = true_ms() + left_ms;
    world.commands[n].arrived_ms = true_ms();
    world.commands[n].boot = world.d->sim.boot;
    (void)snprintf(topic, sizeof(topic), "cmd/%d", n);
    postbag__rfc3339(true_ms() + left_ms, end);
    assert_ok(in->up->arrived(in->up->ctx, in->connect.generation, &f));
    return n;
}

static inline int send_dated(int64_t left_ms)
{
    return send_with("expirytime", left_ms);
}

/* The clock is in 1970, and no relay runs yet. */
static inline int set_up_world(void **state)
{
    assert_int_equal(set_up(state), 0);
    struct engine_fixture *d = *state;

    memset(&world, 0, sizeof(world));
    world.d = d;
    world.true_start_ms = FIRST_BOOT_MS;
    set_clock(IN_1970);
    d->sim.port.wall_ms = world_wall_ms;
    d->sim.port.is_clock_unsynced = world_is_unsynced;
    d->sim.port.is_clock_presumed = world_is_presumed;
    d->c.receipt_topic = "r";
    d->c.raw_topics = "raw";
    d->c.reconnect_cap_ms = 1000;
    d->c.poll_ms = 1000;
    return 0;
}

#endif
