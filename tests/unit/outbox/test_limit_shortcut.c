/* SPDX-License-Identifier: MIT */
/* Far below max_bytes, its trigger does not add up the backlog.  These tests compare
 * that trigger with the one of release 0.9.1, which always does. */
#include <sqlite3.h>

#include "outbox/limit_store.h"
#include "outbox/purge_store.h"
#include "recovery/released_limits.h"
#include "recovery/verify.h"
#include "schema/schema.h"
#include "seed.h"
#include "tempdb.h"
#include "unit.h"

enum { LONGEST_TOPIC = 65535, LARGEST_SMALL = LONGEST_TOPIC + 4 * 4096 };

struct outbox {
    struct sqlite3 *app;
    struct db db;
    sqlite3_stmt *put;
};

struct message {
    int topic_bytes, payload_bytes, is_blob, priority;
    const char *payload, *coalesce;
};

static char letters[1 << 17], wide[4 * 4097], with_nul[1 << 17];
static uint64_t dice;

static int roll(int sides)
{
    dice = dice * 6364136223846793005u + 1442695040888963407u;
    return (int)((dice >> 33) % (unsigned)sides);
}

/* Opens an outbox in memory.  It gets today's triggers if `released` is NULL. */
static void open_outbox(
    struct outbox *o, const struct limits *l, limit_trigger_fn *released)
{
    assert_int_equal(sqlite3_open(":memory:", &o->app), SQLITE_OK);
    assert_ok(postbag__db_borrow(&o->db, o->app, NULL));
    assert_ok(postbag__schema_ensure(&o->db, sizeof(with_nul)));
    assert_ok(postbag__schema_add_dest(&o->db, "cloud"));
    assert_ok(released != NULL ? postbag__limits_write(&o->db, l, released)
                               : postbag__limits_set(&o->db, l));
    assert_int_equal(sqlite3_prepare_v2(o->app,
                         "INSERT INTO outbox(topic, payload, priority, "
                         "coalesce) VALUES (?, ?, ?, ?)",
                         -1, &o->put, NULL),
        SQLITE_OK);
}

static void close_outbox(struct outbox *o)
{
    sqlite3_finalize(o->put);
    postbag__db_give_back(&o->db);
    assert_int_equal(sqlite3_close(o->app), SQLITE_OK);
}

/* Returns 1 if the message is accepted, and 0 if the outbox is full. */
static int put(struct outbox *o, const struct message *m)
{
    sqlite3_bind_text(o->put, 1, letters, m->topic_bytes, SQLITE_STATIC);
    if (m->is_blob)
        sqlite3_bind_blob(o->put, 2, m->payload, m->payload_bytes, NULL);
    else
        sqlite3_bind_text(o->put, 2, m->payload, m->payload_bytes, NULL);
    sqlite3_bind_int(o->put, 3, m->priority);
    sqlite3_bind_text(o->put, 4, m->coalesce, -1, SQLITE_STATIC);
    (void)sqlite3_step(o->put);
    if (sqlite3_reset(o->put) == SQLITE_OK)
        return 1;
    assert_non_null(strstr(sqlite3_errmsg(o->app), "full: max_bytes"));
    return 0;
}

/* ---- the same decisions ---- */

/* The largest message that gets no running total of its own. */
static struct message largest_small(void)
{
    return (struct message){.topic_bytes = LONGEST_TOPIC,
        .payload = wide,
        .payload_bytes = 4 * 4096};
}

static struct message random_message(void)
{
    struct message m = {.topic_bytes = 1 + roll(roll(12) ? 40 : LONGEST_TOPIC),
        .payload = letters,
        .payload_bytes = roll(4097),
        .is_blob = roll(2)};

    switch (roll(12)) {
    case 0:
        m = largest_small();
        break;
    case 1: /* on either side of the size that gets a running total */
        m.payload = wide;
        m.payload_bytes = (m.is_blob ? 1 : 4) * (4096 + roll(2));
        break;
    case 2:
        m.payload_bytes = roll(sizeof(letters));
        break;
    case 3:
    case 4:
        m.payload = with_nul;
        m.payload_bytes = roll(LARGEST_SMALL - m.topic_bytes + 1);
        m.is_blob = 0;
        break;
    default:
        break;
    }
    m.priority = roll(5) == 0;
    m.coalesce = roll(4) != 0 ? NULL : roll(2) ? "a" : "b";
    return m;
}

/* Settles all but the `left` newest seqs for one destination, as a relay does. */
static void settle(struct outbox *o, const char *dest, int left)
{
    sql_run(o->app,
        "UPDATE outbox_cursor AS c SET (acked, sent_hi, settled_rows,"
        " settled_bytes) = (SELECT upto, upto, settled_rows + count(seq),"
        "  settled_bytes + ifnull(sum(" DROP_BYTES "), 0)"
        "  FROM (SELECT max(acked, " POSTBAG__LAST_SEQ " - %d) AS upto)"
        "  LEFT JOIN outbox o ON seq > acked AND seq <= upto"
        "  AND priority = lane) WHERE dest = '%s'",
        left, dest);
}

static void purge(struct outbox *o, int takes_newest)
{
    struct purge p = {.max_rows = 256, .takes_newest = takes_newest};

    assert_ok(postbag__begin(&o->db, DB_NORMAL));
    assert_ok(postbag__purge(&o->db, &p, &(struct moment){0}));
    assert_ok(postbag__db_end(&o->db, POSTBAG_OK));
}

/* SQLite runs the newest trigger first, and a repair may create this one anew. */
static void recreate_total_trigger(struct outbox *o)
{
    sql_run(o->app, "DROP TRIGGER outbox_total; %s",
        sql_text(o->app,
            "SELECT sql FROM sqlite_schema WHERE name = 'outbox_total'"));
}

static void assert_same_rows(struct outbox pair[2])
{
    static const char *const queries[] = {
        "SELECT count(*), total(seq), total(seq * seq) FROM outbox",
        "SELECT * FROM outbox_cursor",
        "SELECT count(*), total(lo), total(hi), total(bytes) FROM outbox_lost"};
    char first[2000];

    for (size_t i = 0; i < COUNT(queries); i++) {
        (void)snprintf(first, sizeof(first), "%s",
            sql_text(pair[0].app, "%s", queries[i]));
        assert_string_equal(sql_text(pair[1].app, "%s", queries[i]), first);
    }
}

/* Gives both outboxes the same work.  Returns how often a put met the limit. */
static int64_t compare_at_random(const struct limits *l, int is_repaired)
{
    struct outbox pair[2];
    int64_t met = 0;

    open_outbox(&pair[0], l, postbag__summing_trigger);
    open_outbox(&pair[1], l, NULL);
    for (int i = 0; i < 2 && is_repaired; i++)
        recreate_total_trigger(&pair[i]);
    for (int step = 0; step < 150; step++) {
        const struct message m = random_message();
        int is_accepted = put(&pair[0], &m);
        int action = roll(30);
        int left = roll(8);

        assert_int_equal(put(&pair[1], &m), is_accepted);
        met += !is_accepted;
        for (int i = 0; i < 2; i++) {
            if (action < 2)
                settle(&pair[i], action ? "main" : "cloud", left);
            else if (action < 4)
                purge(&pair[i], action == 2);
        }
        assert_same_rows(pair);
    }
    met += sql_get(pair[0].app,
        "SELECT ifnull(sum(n), 0) FROM outbox_lost WHERE reason = 'limit'");
    close_outbox(&pair[0]);
    close_outbox(&pair[1]);
    return met;
}

PLAIN_CASE(test_random_puts_are_accepted_refused_and_dropped_as_before)
{
    dice = test_seed();
    for (int i = 0; i < 8; i++) {
        const struct limits l = {.max_bytes = (uint32_t)(50000 + roll(400000)),
            .drop_oldest = i % 2};

        assert_true(compare_at_random(&l, i / 2 % 2) > 0);
    }
}

/* Returns how many copies of a bulk message fit into an empty outbox. */
static int count_that_fit(
    struct message m, const struct limits *l, limit_trigger_fn *released)
{
    struct outbox o;
    int count = 0;

    open_outbox(&o, l, released);
    while (put(&o, &m) && sql_get(o.app, "SELECT min(seq) FROM outbox") == 1)
        count++;
    close_outbox(&o);
    return count;
}

PLAIN_CASE(test_largest_rows_without_a_total_meet_the_limit_to_the_byte)
{
    /* Bulk may use seven eighths of this limit. */
    for (int drops = 0; drops < 2; drops++) {
        struct limits l = {
            .max_bytes = 8 * LARGEST_SMALL, .drop_oldest = drops};

        assert_int_equal(count_that_fit(largest_small(), &l, NULL), 7);
        l.max_bytes++;
        assert_int_equal(count_that_fit(largest_small(), &l, NULL), 8);
    }
}

/* SQLite counts the characters of a text only up to a NUL, so such a payload gets no
 * running total.  The trigger takes it for LARGEST_SMALL bytes at most. */
PLAIN_CASE(test_larger_text_with_a_nul_exceeds_the_limit_by_its_uncounted_part)
{
    const struct limits l = {.max_bytes = 8 * LARGEST_SMALL};
    const struct message m = {.topic_bytes = 1,
        .payload = with_nul,
        .payload_bytes = sizeof(with_nul)};

    assert_int_equal(count_that_fit(m, &l, postbag__summing_trigger), 5);
    assert_int_equal(count_that_fit(m, &l, NULL), 7);
}

/* ---- the cost ---- */

static int count_step(void *steps)
{
    ++*(int *)steps;
    return 0;
}

/* Returns the steps of SQLite's virtual machine for the puts after the 100th. */
static int steps_of_puts(const struct limits *l)
{
    const struct message m = {
        .topic_bytes = 20, .payload = letters, .payload_bytes = 256};
    struct outbox o;
    int steps = 0;

    open_outbox(&o, l, NULL);
    for (int i = 0; i < 250; i++) {
        sqlite3_progress_handler(o.app, i >= 100, count_step, &steps);
        assert_true(put(&o, &m));
    }
    sqlite3_progress_handler(o.app, 0, NULL, NULL);
    close_outbox(&o);
    return steps;
}

PLAIN_CASE(test_max_bytes_costs_about_as_much_as_max_rows_far_below_the_limit)
{
    for (int drops = 0; drops < 2; drops++) {
        const struct limits rows = {.max_rows = 1000, .drop_oldest = drops};
        const struct limits bytes = {
            .max_bytes = 24 << 20, .drop_oldest = drops};

        assert_in_range(steps_of_puts(&bytes), 1, steps_of_puts(&rows) * 5 / 4);
    }
}

/* ---- verify ---- */

static int count_finding(
    void *count, const char *check, const char *dest, const char *text)
{
    (void)check;
    (void)dest;
    assert_non_null(strstr(text, "trigger outbox_limit_bytes is not as"));
    ++*(int *)count;
    return 0;
}

static int findings(struct outbox *o)
{
    int count = 0;
    const struct postbag_verify v = {
        .struct_size = sizeof(v), .ctx = &count, .finding = count_finding};

    assert_ok(postbag__verify(&o->db, &v));
    return count;
}

PLAIN_CASE(test_verify_accepts_each_released_trigger_but_only_with_its_limit)
{
    static const struct {
        limit_trigger_fn *released;
        int drops;
    } all[] = {{NULL, 0}, {NULL, 1}, {postbag__summing_trigger, 0},
        {postbag__summing_trigger, 1}, {released_drop_trigger, 1}};

    for (size_t i = 0; i < COUNT(all); i++) {
        const struct limits l = {.max_rows = 9,
            .max_bytes = LARGEST_SMALL,
            .drop_oldest = all[i].drops};
        struct outbox o;

        open_outbox(&o, &l, all[i].released);
        assert_int_equal(findings(&o), 0);
        sql_run(
            o.app, "UPDATE outbox_meta SET value = 5 WHERE key = 'max_bytes'");
        assert_int_equal(findings(&o), 1);
        close_outbox(&o);
    }
}

int main(void)
{
    memset(letters, 'a', sizeof(letters));
    memcpy(with_nul, letters, sizeof(with_nul));
    with_nul[1] = '\0';
    for (size_t i = 0; i < sizeof(wide); i++)
        wide[i] = "\xf0\x9f\x93\xa6"[i % 4];
    return run_cases();
}
