/* SPDX-License-Identifier: MIT */
/* Tests the size limits: how the options set them, when the limits stored in the
 * database stay in force, and which changes are logged. */
#include "outbox/limit_store.h"
#include "relay.h"
#include "unit.h"

#define CASE(name) CASE_OF(bench_set_up, bench_tear_down, struct bench *b, name)

static const char put[] =
    "INSERT INTO outbox(topic, payload, priority) VALUES ('t', '12345', 1)";

/* Opens and closes the relay with the current options. */
static void open_once(struct bench *b)
{
    if (b->r.out == NULL) {
        const struct postbag_config o = b->r.options;

        relay_init(&b->r, &b->w);
        b->r.options.max_rows = o.max_rows;
        b->r.options.max_bytes = o.max_bytes;
        b->r.options.min_free_bytes = o.min_free_bytes;
        b->r.options.overflow = o.overflow;
        b->r.options.inbox_max_rows = o.inbox_max_rows;
        b->r.options.inbox_max_bytes = o.inbox_max_bytes;
    }
    b->r.log[0] = '\0';
    relay_open(&b->r);
    relay_close(&b->r);
}

static const char *stored(struct bench *b)
{
    return sql_text(b->w.t.app,
        "SELECT group_concat(value, ' ') FROM (SELECT value FROM outbox_meta"
        " WHERE key IN ('max_rows', 'max_bytes', 'overflow', 'min_free_bytes')"
        " ORDER BY key)");
}

CASE(test_limits_from_the_options_are_enforced)
{
    b->r.options.max_rows = 2;
    b->r.options.max_bytes = 7;
    open_once(b);
    sql_run(b->w.t.app, put);
    sql_run(b->w.t.app, put);
    sql_fails(b->w.t.app, "max_rows (2)", put);
    b->r.options.max_rows = POSTBAG__NO_LIMIT;
    open_once(b);
    sql_fails(b->w.t.app, "max_bytes (7)", put);
    b->r.options.max_bytes = POSTBAG__NO_LIMIT;
    open_once(b);
    sql_run(b->w.t.app, put);
    assert_string_equal(stored(b), "0 0 262144 reject");
}

/* A relay that has no limit options must keep the limits that are stored in the
 * database. Such a relay may be the one for another destination, or may have been
 * restarted with fewer options. */
CASE(test_stored_limits_stay_when_the_options_are_omitted)
{
    open_once(b);
    assert_string_equal(stored(b), "0 0 262144 reject");
    b->r.options.max_rows = 2;
    b->r.options.max_bytes = 1000;
    b->r.options.min_free_bytes = 5;
    b->r.options.overflow = "drop_oldest";
    open_once(b);
    assert_string_equal(stored(b), "1000 2 5 drop_oldest");
    b->r.options.max_rows = 0;
    b->r.options.max_bytes = 0;
    b->r.options.min_free_bytes = 0;
    b->r.options.overflow = NULL;
    open_once(b);
    assert_string_equal(stored(b), "1000 2 5 drop_oldest");
    b->r.options.max_bytes = 900;
    open_once(b);
    assert_string_equal(stored(b), "900 2 5 drop_oldest");
    b->r.options.overflow = "reject";
    open_once(b);
    sql_run(b->w.t.app, put);
    sql_run(b->w.t.app, put);
    sql_fails(b->w.t.app, "max_rows (2)", put);
}

CASE(test_changes_of_the_limits_are_logged)
{
    b->r.options.max_rows = 2;
    b->r.options.overflow = "drop_oldest";
    b->r.options.min_free_bytes = 5;
    open_once(b);
    assert_has(b->r.log, "max_rows of the database was no limit, and is 2");
    assert_has(b->r.log, "overflow of the database was reject, and is drop");
    assert_has(b->r.log, "min_free_bytes of the database was 262144, and is 5");
    open_once(b);
    assert_null(strstr(b->r.log, "of the database"));
    b->r.options.max_rows = POSTBAG__NO_LIMIT;
    b->r.options.max_bytes = 70;
    open_once(b);
    assert_has(b->r.log, "max_rows of the database was 2, and is no limit");
    assert_has(b->r.log, "max_bytes of the database was no limit, and is 70");
    assert_null(strstr(b->r.log, "overflow"));
}

CASE(test_stored_inbox_limits_stay_until_new_ones_are_given)
{
    static const char sql[] =
        "SELECT max_rows || ' ' || max_bytes FROM inbox_sum";

    open_once(b);
    assert_string_equal(sql_text(b->w.t.app, sql), "100000 67108864");
    b->r.options.inbox_max_rows = 7;
    b->r.options.inbox_max_bytes = POSTBAG__NO_LIMIT;
    open_once(b);
    assert_string_equal(sql_text(b->w.t.app, sql), "7 0");
    assert_has(b->r.log, "inbox_max_rows of the database was 100000, and is 7");
    assert_has(b->r.log, "inbox_max_bytes of the database was 67108864, and is"
                         " no limit");
    b->r.options.inbox_max_rows = 0;
    b->r.options.inbox_max_bytes = 0;
    open_once(b);
    assert_string_equal(sql_text(b->w.t.app, sql), "7 0");
    assert_null(strstr(b->r.log, "of the database"));
}

CASE(test_database_in_ram_causes_a_warning)
{
    b->w.sim.room.is_in_ram = 1;
    assert_has(bench_up(b)->log, "is in RAM");
}

int main(void)
{
    return run_cases();
}
