/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/*
 * Tests a second power cut that comes while the application and the relay recover
 * from a first one. The first cut is tried at every possible point (see
 * outbox_cut.h). The second cut comes at a random disk call.
 */
#include "outbox_cut.h"

#include <sqlite3.h>
#include <stdlib.h>

#include "base/config.h"
#include "outbox_look.h"

/* If set, the disk ignores syncs during the recovery from the first power cut. Only
 * the negative control sets it. */
static int lies;

/* The state of a private random generator, which keeps runs repeatable. */
static uint64_t luck;

static uint64_t draw(uint64_t below)
{
    luck = luck * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (luck >> 33) % below;
}

/* ---- the application and the relay whose power is cut ------------------ */

/* Puts a message like outbox_cut_put, but tolerates a power cut. The message gets
 * the next free seq. If the first cut undid the put that had this seq, the new
 * message replaces that put's entry in b->history. */
static void put(struct outbox_cut *b, sqlite3 *app)
{
    char sql[200];
    int is_bad = 0;
    int number = 1 + (int)power_cut_get(app, &is_bad,
                         "SELECT ifnull(max(seq), 0) FROM outbox");

    if (is_bad || number >= CUT_NUMBERS)
        return;
    b->history[number] = (struct cut_history){0};
    b->count = number > b->count ? number : b->count;
    (void)snprintf(sql, sizeof(sql),
        "BEGIN IMMEDIATE; INSERT INTO state VALUES (%d);"
        "INSERT INTO outbox(topic, payload) VALUES ('t', '%d'); COMMIT",
        number, number);
    b->history[number].is_committed =
        sqlite3_exec(app, sql, NULL, NULL, NULL) == SQLITE_OK;
    if (sqlite3_get_autocommit(app) == 0)
        (void)sqlite3_exec(app, "ROLLBACK", NULL, NULL, NULL);
}

/* Records a sent message, unless the power is already off. */
static void note_sent(void *ctx, const struct fake_sent *s)
{
    struct outbox_cut *b = ctx;
    struct cut_history *history =
        &b->history[(int)strtol(s->payload, NULL, 10)];

    if (memdisk_is_dead(b->cut->left, 0))
        return;
    if (!history->is_sent)
        history->rank = ++b->ranks;
    history->is_sent = 1;
    history->is_acknowledged = 1;
    (void)snprintf(history->id, sizeof(history->id), "%s", s->id);
}

static void cut_off(void *ctx)
{
    const struct power_cut *c = ctx;

    memdisk_cut(c->left, (enum memdisk_left)draw(MEMDISK_LEFTS), draw(1 << 30));
}

static void run(struct outbox_cut *b, struct relay *r, sqlite3 *app)
{
    const struct memdisk *disk = b->cut->left;
    int64_t end_us = r->world->sim.mono_us + 3000000;

    for (int i = 0; i < 500 && r->next_us < end_us; i++) {
        if (r->next_us > r->world->sim.mono_us)
            sim_pass_ms(&r->world->sim,
                (r->next_us - r->world->sim.mono_us) / 1000 + 1);
        relay_step(r);
        if (i % 2 == 0)
            put(b, app);
        if (memdisk_is_dead(disk, 0))
            return;
    }
}

/* Runs the application and the relay until the second power cut. That cut can
 * happen even before the database is open. */
static void run_until_power_cut(struct outbox_cut *b)
{
    struct relay *r = calloc(1, sizeof(*r));
    sqlite3 *app;

    assert_non_null(r);
    (void)sqlite3_open(b->after.t.path, &app);
    (void)sqlite3_exec(app, "PRAGMA synchronous=FULL", NULL, NULL, NULL);
    power_cut_port(&b->after.sim, 2);
    relay_init(r, &b->after);
    r->out->on_send = note_sent;
    r->out->on_send_ctx = b;
    r->out->auto_settle = 1;
    assert_ok(postbag__config_copy(&r->config, &r->options, NULL));
    if (postbag__engine_open(&r->e, &r->config, &r->consumers, NULL) ==
        POSTBAG_OK) {
        run(b, r, app);
        relay_kill(r);
    } else {
        postbag__config_free(&r->config);
    }
    free(r);
    assert_int_equal(sqlite3_close(app), SQLITE_OK);
}

/* Starts the application and the relay, and cuts the power at a random disk call.
 * Most disk calls are reads, and a cut at a read tests little. So three out of four
 * cuts are placed at a write or a sync. */
static void cut_again(struct outbox_cut *b)
{
    static const enum memdisk_call calls[] = {
        MEMDISK_ANY, MEMDISK_WRITE, MEMDISK_WRITE, MEMDISK_SYNC};
    static const uint64_t most[] = {400, 40, 12, 5};
    size_t i = draw(COUNT(calls));

    memdisk_lie(b->cut->left, lies);
    memdisk_die_at(
        b->cut->left, -1, calls[i], 1 + draw(most[i]), cut_off, b->cut);
    run_until_power_cut(b);
    memdisk_die_at(b->cut->left, -1, calls[i], 0, NULL, NULL);
    if (!memdisk_is_dead(b->cut->left, 0))
        cut_off(b->cut);
    memdisk_process(b->cut->left, 1);
}

static enum finding look(void *ctx, unsigned depth)
{
    struct outbox_cut *b = ctx;
    struct cut_history was[CUT_NUMBERS];
    int ranks = b->ranks;
    int count = b->count;
    enum finding found;

    luck = b->cut->seed + b->cut->images;
    memcpy(was, b->history, sizeof(was));
    cut_again(b);
    found = outbox_check_image(ctx, depth);
    memcpy(b->history, was, sizeof(was));
    b->ranks = ranks;
    b->count = count;
    return found;
}

/* ---- scenarios --------------------------------------------------------- */

static void begin(struct outbox_cut *b, struct power_cut *c)
{
    outbox_cut_begin(b, c, "FULL");
    c->look = look;
    b->relay.options.ack_delay_ms = 50;
    outbox_cut_up(b);
}

static void play(struct outbox_cut *b)
{
    for (int i = 0; i < 6; i++)
        outbox_cut_put(b, i % 3, 1);
    outbox_cut_answer(b, 0, 0x97);
    outbox_cut_answer(b, 1, 0x99);
    outbox_cut_settle(b);
    outbox_cut_run_ms(b, 2000);
    for (int i = 0; i < 4; i++)
        outbox_cut_put(b, i % 2, 2);
}

static void recover(struct power_cut *c)
{
    struct outbox_cut b;

    begin(&b, c);
    play(&b);
    outbox_cut_end(&b);
}

PLAIN_CASE(test_second_power_cut_during_recovery_loses_nothing)
{
    power_cut_prove("F12_recovery", recover, 4);
}

/* ---- negative controls -------------------------------------------------- */

/* A negative control: the disk ignores syncs during the recovery, so the second
 * power cut loses committed data. */
static void recover_on_a_lying_disk(struct power_cut *c)
{
    struct outbox_cut b;

    outbox_cut_begin(&b, c, "FULL");
    c->look = look;
    lies = 1;
    outbox_cut_up(&b);
    play(&b);
    outbox_cut_end(&b);
    lies = 0;
}

PLAIN_CASE(test_check_detects_a_loss_if_the_disk_ignores_syncs_in_recovery)
{
    power_cut_control(
        "F12_recovery", "lying_disk", recover_on_a_lying_disk, LOST);
}

int main(void)
{
    power_cut_install();
    return run_cases();
}
