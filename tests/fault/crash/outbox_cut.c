/* SPDX-License-Identifier: MIT */
/* Runs the scenarios of outbox_cut.h and records what was committed and sent. */
#include "outbox_cut.h"

#include <sqlite3.h>
#include <stdlib.h>

#include "db/db.h"
#include "outbox_look.h"
#include "postbag/admin.h"
#include "schema/schema.h"

static void make_tables(const struct power_cut *c)
{
    const char *path = power_cut_file(c->disk);
    sqlite3 *app;
    struct db db;

    assert_int_equal(sqlite3_open(path, &app), SQLITE_OK);
    sql_run(app,
        "PRAGMA page_size=%u; CREATE TABLE state(n INTEGER PRIMARY KEY)",
        c->page_size);
    assert_int_equal(sqlite3_close(app), SQLITE_OK);
    assert_ok(postbag__db_open(
        &db, power_cut_file(c->disk), DB_CREATE, DB_NORMAL, 0));
    assert_ok(postbag__schema_ensure(&db, 0));
    postbag__db_close(&db);
}

static void name_file(struct world *w, const struct memdisk *disk)
{
    (void)snprintf(w->t.path, sizeof(w->t.path), "%s", power_cut_file(disk));
}

static void note_message(struct outbox_cut *b, const char *data, const char *id)
{
    struct cut_history *history = &b->history[(int)strtol(data, NULL, 10)];

    if (!history->is_sent)
        history->rank = ++b->ranks;
    history->is_sent = 1;
    history->packet = b->relay.out->count + 1;
    b->cut->promises++;
    if (history->id[0] != '\0')
        assert_memory_equal(history->id, id, 36);
    (void)snprintf(history->id, sizeof(history->id), "%.36s", id);
}

static int is_batch(const struct fake_sent *s)
{
    return s->payload[0] == '[';
}

static void note_sent(void *ctx, const struct fake_sent *s)
{
    static const char id[] = "\"id\":\"";
    static const char data[] = "\"data\":\"";
    const char *at = s->frame->payload;

    if (!is_batch(s))
        note_message(ctx, s->payload, s->id);
    while (is_batch(s) && (at = strstr(at + 1, id)) != NULL)
        note_message(ctx, strstr(at, data) + strlen(data), at + strlen(id));
}

static void listen(struct outbox_cut *b)
{
    relay_init(&b->relay, &b->before);
    b->relay.out->on_send = note_sent;
    b->relay.out->on_send_ctx = b;
}

void outbox_cut_begin(
    struct outbox_cut *b, struct power_cut *c, const char *synchronous)
{
    memset(b, 0, sizeof(*b));
    b->cut = c;
    c->look = outbox_check_image;
    c->ctx = b;
    power_cut_begin(c);
    power_cut_port(&b->before.sim, 1);
    power_cut_port(&b->after.sim, 2);
    name_file(&b->before, c->disk);
    name_file(&b->after, c->left);
    make_tables(c);
    power_cut_watch(c);
    b->before.t.app = tempdb_connect(&b->before.t);
    sql_run(b->before.t.app, "PRAGMA synchronous=%s", synchronous);
    b->must_be_durable = strcmp(synchronous, "FULL") == 0;
    listen(b);
}

void outbox_cut_end(struct outbox_cut *b)
{
    power_cut_pause(b->cut);
    relay_close(&b->relay);
    assert_int_equal(sqlite3_close(b->before.t.app), SQLITE_OK);
    power_cut_end(b->cut);
}

void outbox_cut_up(struct outbox_cut *b)
{
    relay_open(&b->relay);
    relay_run_ms(&b->relay, 10);
    assert_int_equal(b->relay.e.lease.is_owner, 1);
}

void outbox_cut_restart(struct outbox_cut *b)
{
    relay_kill(&b->relay);
    listen(b);
    outbox_cut_up(b);
}

/* Inserts row `number` into `state`, and puts its message. Every fifth message
 * has a large payload of about 3000 bytes. */
static void put_one(struct outbox_cut *b, int number, int key)
{
    b->history[number].key = key;
    sql_run(b->before.t.app,
        "INSERT INTO state VALUES (%d);"
        "INSERT INTO outbox(topic, payload, key) VALUES ('t',"
        " '%d ' || hex(zeroblob(%d)), iif(%d, 'k' || %d, NULL))",
        number, number, number % 5 == 4 ? 1500 : number, key, key);
}

void outbox_cut_put(struct outbox_cut *b, int key, int n)
{
    int first = b->count + 1;

    b->count += n;
    assert_true(b->count < CUT_NUMBERS);
    sql_run(b->before.t.app, "BEGIN IMMEDIATE");
    for (int number = first; number <= b->count; number++)
        put_one(b, number, key);
    sql_run(b->before.t.app, "COMMIT");
    for (int number = first; number <= b->count; number++)
        b->history[number].is_committed = 1;
    b->cut->promises++;
    relay_run_ms(&b->relay, 1);
}

void outbox_cut_run_ms(struct outbox_cut *b, int64_t ms)
{
    relay_run_ms(&b->relay, ms);
}

/* Records which refused messages are now dead. From here on, that state must
 * survive a power cut. */
static void note_dead(struct outbox_cut *b)
{
    for (int number = 1; number <= b->count; number++)
        if (b->history[number].is_refused && !b->history[number].is_dead)
            b->history[number].is_dead =
                sql_get(b->before.t.app,
                    "SELECT count(*) FROM outbox_held"
                    " WHERE seq = %d AND state = 'dead'",
                    number) == 1;
    b->cut->promises++;
}

void outbox_cut_answer(struct outbox_cut *b, size_t i, int reason)
{
    const struct fake_sent *s = &b->relay.out->sent[i];
    struct cut_history *history =
        &b->history[(int)strtol(s->payload, NULL, 10)];

    assert_true(i < b->relay.out->count);
    for (int number = 1; number <= b->count && reason == 0; number++)
        b->history[number].is_acknowledged |=
            b->history[number].packet == i + 1;
    if (reason != 0 && !is_batch(s))
        history->is_refused = 1;
    fake_settle(b->relay.out, i, reason);
    relay_run_ms(&b->relay, 1);
    if (reason != 0)
        note_dead(b);
}

void outbox_cut_settle(struct outbox_cut *b)
{
    const struct fake_transport *out = b->relay.out;
    size_t i = 0;

    while (i < out->count) {
        if (!out->sent[i].is_settled)
            outbox_cut_answer(b, i, 0);
        i++;
    }
}

void outbox_cut_requeue(struct outbox_cut *b)
{
    const struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = b->before.t.path,
        .port = &b->before.sim.port,
        .writable = 1};
    struct postbag_admin *a;
    int64_t count = 0;

    assert_ok(postbag_admin_open(&a, &c, NULL));
    for (int number = 1; number <= b->count; number++)
        b->history[number].is_requeuing = b->history[number].is_dead;
    assert_ok(postbag_admin_requeue(a, NULL, 0, NULL, &count));
    assert_true(count > 0);
    for (int number = 1; number <= b->count; number++) {
        b->history[number].is_requeued |= b->history[number].is_dead;
        b->history[number].is_dead = b->history[number].is_requeuing = 0;
    }
    b->cut->promises++;
    postbag_admin_close(a);
    relay_run_ms(&b->relay, 1);
}
