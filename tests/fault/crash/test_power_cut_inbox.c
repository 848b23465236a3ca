/* SPDX-License-Identifier: MIT */
/*
 * Tests power cuts while commands are accepted and handled (power_cut.h). Each
 * disk image must meet these conditions:
 *
 * - An acknowledged command is present, and a handled command stays handled.
 * - The effect, the state `done` and the reply are all present or all absent.
 * - The database passes SQLite's integrity check. A sample of the images must also
 *   pass Postbag's own verification.
 * - In a sample of the images, all commands are redelivered, and none may lose or
 *   repeat its effect.
 */
#include "cut_commands.h"

#include <sqlite3.h>

#include "base/topicfilter.h"
#include "inbox/inbox_store.h"
#include "outbox/writer.h"
#include "power_cut.h"

/* ---- data that must be durable ------------------------------------------ */

/* An SQL query that counts an inbox row that must be durable. Once promise() has
 * recorded the query, it must return 1 after every later power cut. */
struct promise {
    char sql[200];
};

static struct promise promises[200];
static size_t promised;
static struct power_cut *playing;

static void promise(const char *consumer, const char *column, const char *value)
{
    struct promise *p = &promises[promised++];

    playing->promises++;
    assert_true(promised <= COUNT(promises));
    (void)snprintf(p->sql, sizeof(p->sql),
        "SELECT count(*) FROM inbox WHERE consumer = '%s' AND %s = '%s'",
        consumer, column, value);
}

/* The command that a handler received last. */
static struct taken {
    enum postbag_outcome outcome;
    char consumer[10], id[10];
} taken;

static int has(const struct postbag_command *cmd, int command)
{
    const char *payload = commands[command].payload;

    return cmd->payload_len == strlen(payload) &&
           memcmp(cmd->payload, payload, cmd->payload_len) == 0;
}

static enum postbag_outcome handle(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const struct postbag_message reply = {
        .struct_size = sizeof(reply), .payload = "lit", .payload_len = 3};

    (void)ctx;
    (void)snprintf(taken.consumer, sizeof(taken.consumer), "%s", cmd->consumer);
    (void)snprintf(taken.id, sizeof(taken.id), "%.*s", (int)cmd->id_len,
        (const char *)cmd->id);
    sql_run(postbag_writer_db(w),
        "INSERT INTO effect(consumer, id) VALUES ('%s', '%s')", taken.consumer,
        taken.id);
    if (cmd->response_topic != NULL)
        assert_ok(postbag_reply(w, cmd, &reply, NULL));
    taken.outcome = has(cmd, BAD)                        ? POSTBAG_REJECT
                    : has(cmd, HARD) && cmd->attempt < 2 ? POSTBAG_RETRY
                                                         : POSTBAG_DONE;
    return taken.outcome;
}

/* ---- the inbox under test ----------------------------------------------- */

struct inbox_cut {
    struct power_cut *cut;
    struct inbox_world *before; /* runs on the disk that loses power */
    struct inbox_world *after;  /* runs on the image that a cut leaves */
    char paths[2][128];
};

static void lay_down(struct inbox_world *w)
{
    postbag__receiver_close(w->receiver);
    w->receiver = NULL;
    postbag__worker_close(w->worker);
    w->worker = NULL;
    postbag__db_close(&w->t.db);
}

static void take_up(struct inbox_world *w)
{
    assert_ok(postbag__db_open(&w->t.db, w->t.path, DB_WRITE, DB_NORMAL, 1000));
    world_open_receiver(w, 100);
    world_open_worker(w, "re/#");
}

static struct inbox_world *new_world(char *path, const struct memdisk *disk)
{
    struct inbox_world *w = world_new_bare();

    (void)snprintf(path, 128, "%s", power_cut_file(disk));
    w->t.path = path;
    w->port.room = NULL;
    w->consumers.versions = (struct order_rules){
        .gap = ORDER_DEFER, .defer_ms = 60000, .defer_rows = 10};
    for (size_t i = 0; i < COUNT(consumer_specs); i++)
        world_add(
            w, consumer_specs[i].name, consumer_specs[i].filter, handle, NULL);
    w->again_topics = "re/#";
    return w;
}

static void make_tables(struct inbox_world *w, unsigned page_size)
{
    sqlite3 *app;

    assert_int_equal(sqlite3_open(w->t.path, &app), SQLITE_OK);
    sql_run(app,
        "PRAGMA page_size=%u; CREATE TABLE effect(n INTEGER PRIMARY KEY,"
        " consumer TEXT NOT NULL, id TEXT NOT NULL)",
        page_size);
    assert_int_equal(sqlite3_close(app), SQLITE_OK);
    assert_ok(
        postbag__db_open(&w->t.db, w->t.path, DB_CREATE, DB_NORMAL, 1000));
    assert_ok(postbag__schema_ensure(&w->t.db, 0));
    postbag__db_close(&w->t.db);
}

static enum finding look(void *ctx, unsigned depth);

static void begin(struct inbox_cut *b, struct power_cut *c)
{
    b->cut = c;
    c->look = look;
    c->ctx = b;
    power_cut_begin(c);
    b->before = new_world(b->paths[0], c->disk);
    b->after = new_world(b->paths[1], c->left);
    b->after->boot = 2;
    promised = 0;
    playing = c;
    make_tables(b->before, c->page_size);
    power_cut_watch(c);
    take_up(b->before);
}

static void end(struct inbox_cut *b)
{
    power_cut_pause(b->cut);
    world_free_bare(b->before);
    world_free_bare(b->after);
    power_cut_end(b->cut);
}

/* Delivers a command, which then counts as acknowledged. Records that its inbox
 * rows must survive every later power cut. */
static void deliver(struct inbox_world *w, int command)
{
    const struct command *c = &commands[command];

    assert_ok(accept_command(w, c));
    for (size_t i = 0; i < COUNT(consumer_specs); i++) {
        if (!postbag__filter_matches(consumer_specs[i].filter, c->topic))
            continue;
        if (command == OTHER || command == NAMELESS)
            promise(consumer_specs[i].name, "state = 'dead' AND payload",
                c->payload);
        else
            promise(consumer_specs[i].name, "id", c->id);
    }
}

/* Runs the handlers until no command is due. */
static void work(struct inbox_world *w)
{
    while (world_run_one(w)) {
        if (taken.outcome == POSTBAG_DONE)
            promise(taken.consumer, "state = 'done' AND id", taken.id);
        else if (taken.outcome == POSTBAG_REJECT)
            promise(taken.consumer, "state = 'dead' AND id", taken.id);
    }
}

static void checkpoint(struct inbox_world *w)
{
    int frames;
    int done;

    assert_ok(postbag__checkpoint(&w->t.db, &frames, &done));
    assert_int_equal(frames, done);
}

/* ---- checking a disk image ---------------------------------------------- */

/* A command's effect, its state `done` and its reply must commit together. Each
 * query counts the violations of that, and must return 0. */
static const char *const together[] = {
    "SELECT count(*) FROM inbox AS i WHERE (state = 'done') <> (SELECT"
    " count(*) FROM effect AS e WHERE e.consumer = i.consumer AND e.id = i.id)",
    "SELECT count(*) FROM effect AS e WHERE NOT EXISTS (SELECT 1"
    " FROM inbox AS i WHERE i.consumer = e.consumer AND i.id = e.id)",
    "SELECT count(*) FROM inbox WHERE"
    " (reply IS NOT NULL) <> (id = '4' AND state = 'done')",
    "SELECT (SELECT count(DISTINCT id) FROM outbox WHERE topic = 're/lamp')"
    " <> (SELECT count(*) FROM inbox WHERE id = '4' AND state = 'done')",
};

static int is_kept(struct inbox_world *w, int *is_bad)
{
    for (size_t i = 0; i < promised; i++)
        if (power_cut_get(w->t.db.handle, is_bad, promises[i].sql) != 1)
            return 0;
    return 1;
}

static int is_together(struct inbox_world *w, int *is_bad)
{
    for (size_t i = 0; i < COUNT(together); i++)
        if (power_cut_get(w->t.db.handle, is_bad, together[i]) != 0)
            return 0;
    return 1;
}

static int has_each_effect_once(struct inbox_world *w)
{
    for (size_t i = 0; i < COUNT(consumer_specs); i++) {
        char sql[300];

        (void)snprintf(sql, sizeof(sql),
            "SELECT ifnull(group_concat(id, ' '), '') = '%s' FROM (SELECT id"
            " FROM effect WHERE consumer = '%s' ORDER BY id)",
            consumer_specs[i].effects, consumer_specs[i].name);
        if (temp_db_get(&w->t, sql) != 1)
            return 0;
    }
    /* The effects of one key must also be in version order. */
    return temp_db_get(&w->t,
               "SELECT count(*) FROM effect AS e JOIN effect AS f USING"
               " (consumer) WHERE e.n < f.n AND e.id > f.id AND e.id < '4'") ==
               0 &&
           temp_db_get(
               &w->t, "SELECT count(*) FROM inbox WHERE state = 'dead'") == 3;
}

/* Redelivers all commands, runs the handlers, and checks the effects. */
static int is_repeated_well(struct inbox_world *w)
{
    const struct taken was = taken;
    size_t so_far = promised;
    int is_bad = 0;

    world_open_receiver(w, 100);
    world_open_worker(w, "re/#");
    for (int i = 0; i < COMMANDS; i++)
        deliver(w, i);
    for (int i = 0; i < 3; i++) {
        work(w);
        world_pass_ms(w, 10000);
    }
    promised = so_far;
    taken = was;
    return has_each_effect_once(w) && is_together(w, &is_bad) && !is_bad;
}

static enum finding judge(struct inbox_world *w)
{
    int is_bad = 0;
    enum finding found = SOUND;

    if (!power_cut_is_sound(w->t.db.handle))
        return DAMAGED;
    if (!is_kept(w, &is_bad))
        found = LOST;
    else if (!is_together(w, &is_bad))
        found = APART;
    return is_bad ? DAMAGED : found;
}

static enum finding look(void *ctx, unsigned depth)
{
    struct inbox_cut *b = ctx;
    struct inbox_world *w = b->after;
    enum finding found = DAMAGED;

    if (postbag__db_open(&w->t.db, w->t.path, DB_WRITE, DB_NORMAL, 1000) ==
        POSTBAG_OK)
        found = judge(w);
    if (found == SOUND && (depth & CUT_RESUME) != 0 && !is_repeated_well(w))
        found = REPEATED;
    lay_down(w);
    if (found == SOUND && (depth & (CUT_VERIFY | CUT_VERIFY_AFTER)) != 0 &&
        !power_cut_is_verified(w->t.path))
        found = DAMAGED;
    return found;
}

/* ---- scenarios --------------------------------------------------------- */

/* Delivers the commands, including duplicates, a command that reuses an id with
 * different content, and a command without an id. */
static void accept_all(struct power_cut *c)
{
    struct inbox_cut b;

    begin(&b, c);
    deliver(b.before, OPEN);
    deliver(b.before, SHUT); /* version 3: waits for LOCK, version 2 */
    deliver(b.before, OPEN);
    deliver(b.before, LAMP);
    deliver(b.before, OTHER);
    deliver(b.before, NAMELESS);
    checkpoint(b.before);
    deliver(b.before, HARD);
    deliver(b.before, LAMP);
    deliver(b.before, LOCK);
    deliver(b.before, LAST);
    end(&b);
}

/* Kills a process during the fsync that would make the command durable. Other
 * processes can then read the command, but a power cut can still lose it. */
static void die_in_sync(struct inbox_cut *b, unsigned process, int command)
{
    memdisk_process(b->cut->disk, process);
    take_up(b->before);
    memdisk_die_at(b->cut->disk, (int)process, MEMDISK_SYNC, 1, NULL, NULL);
    assert_int_not_equal(
        accept_command(b->before, &commands[command]), POSTBAG_OK);
    assert_true(memdisk_is_dead(b->cut->disk, process));
    lay_down(b->before);
}

/* One process is killed while it syncs the command LAST, and then a second one is
 * killed in the same way. The command is now in the file, but not durable. A third
 * process receives the command again, and must sync the file before it acknowledges
 * the command. */
static void accept_after_kills(struct power_cut *c)
{
    struct inbox_cut b;

    begin(&b, c);
    deliver(b.before, OPEN);
    lay_down(b.before);
    die_in_sync(&b, 2, LAST);
    die_in_sync(&b, 3, LAST);
    memdisk_process(c->disk, 4);
    take_up(b.before);
    deliver(b.before, LAST);
    end(&b);
}

static void accept_commands(struct power_cut *c)
{
    if (c->seed % 3 == 2)
        accept_after_kills(c);
    else
        accept_all(c);
}

static void handle_commands(struct power_cut *c)
{
    struct inbox_cut b;
    struct inbox_world *w;

    begin(&b, c);
    w = b.before;
    deliver(w, OPEN);
    deliver(w, SHUT); /* version 3: waits for LOCK, version 2 */
    deliver(w, LAMP);
    work(w);
    checkpoint(w);
    deliver(w, HARD);
    work(w);
    deliver(w, LOCK);
    deliver(w, BAD);
    world_pass_ms(w, 10000);
    work(w);
    deliver(w, LAMP); /* a duplicate, so its reply is put again */
    checkpoint(w);
    deliver(w, LAST);
    work(w);
    end(&b);
}

/* ---- tests that cut the power at every disk write ----------------------- */

PLAIN_CASE(test_acknowledged_commands_survive_a_power_cut)
{
    power_cut_prove("F11_accept", accept_commands, 10);
}

PLAIN_CASE(test_handled_commands_and_their_effects_survive_a_power_cut)
{
    power_cut_prove("F11_handle", handle_commands, 10);
}

PLAIN_CASE(test_command_survives_a_power_cut_after_two_kills_while_storing_it)
{
    struct power_cut c = {.seed = 2};

    accept_after_kills(&c);
    assert_int_equal(c.first, SOUND);
}

/* ---- negative controls -------------------------------------------------- */

static void accept_on_a_lying_disk(struct power_cut *c)
{
    struct inbox_cut b;

    begin(&b, c);
    memdisk_lie(c->disk, 1);
    deliver(b.before, OPEN);
    deliver(b.before, LAST);
    end(&b);
}

/* Imitates a faulty worker that commits the effect and the state `done`
 * separately. */
static void handle_in_two_transactions(struct power_cut *c)
{
    struct inbox_cut b;
    struct temp_db *t;

    begin(&b, c);
    t = &b.before->t;
    deliver(b.before, HARD);
    temp_db_run(t, "PRAGMA synchronous=FULL;"
                   "INSERT INTO effect(consumer, id) VALUES ('all', '7')");
    temp_db_run(t, "UPDATE inbox SET" INBOX_SHRINK
                   ", processed_ms = 1 WHERE consumer = 'all'");
    end(&b);
}

PLAIN_CASE(test_harness_detects_commands_lost_by_a_disk_that_ignores_syncs)
{
    power_cut_control("F11_accept", "lying_disk", accept_on_a_lying_disk, LOST);
}

PLAIN_CASE(
    test_harness_detects_an_effect_committed_separately_from_the_done_state)
{
    power_cut_control(
        "F11_handle", "two_transactions", handle_in_two_transactions, APART);
}

int main(void)
{
    power_cut_install();
    return run_cases();
}
