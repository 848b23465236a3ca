/* SPDX-License-Identifier: MIT */
/* C computes a command's deadline in code, and the clients and plain SQL by `left_ms` of
 * statements.sql.  The two must agree, whatever the clocks have done. */
#include "temp_db.h"

#include "inbox/inbox_store.h"
#include "inbox/statements.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct temp_db *t, name)

#define SET_MS POSTBAG_CLOCK_IS_SET_MS
#define WALL_MS INT64_C(1800000000000) /* 2027-01-15T08:00:00Z */
#define UNTIL(time) "{\"expirytime\":\"" time "\"}"

static const uint8_t boots[][16] = {{1}, {2}};
static const int64_t walls_ms[] = {1000, SET_MS - 1, SET_MS, WALL_MS - 3600000,
    WALL_MS, WALL_MS + 59999, WALL_MS + 60000, WALL_MS + 60001,
    WALL_MS + 3600000};
static const int64_t monos_ms[] = {1, 100000, 159999, 160000, 160001, 7200000};
static const int64_t lifetimes_ms[] = {0, 60000, 86400000};
static const char *const headers[] = {NULL, "no JSON", "{\"expirytime\":1}",
    UNTIL("never"), UNTIL("2027-01-15"), UNTIL("1969-12-31T00:00:00Z"),
    UNTIL("2023-06-01T00:00:00Z"), UNTIL("2027-01-15T08:01:00Z"),
    UNTIL("2027-01-15t08:01:00.001z"), UNTIL("2027-01-16T09:01:00+0100")};

static int set_up(void **state)
{
    struct temp_db *t = calloc(1, sizeof(*t));

    temp_db_open(t);
    temp_db_run(t, "BEGIN; INSERT INTO inbox(consumer, id, topic, payload,"
                   " received_ms) VALUES ('c', '1', 'cmd/a', 'go', 0)");
    *state = t;
    return 0;
}

static int tear_down(void **state)
{
    temp_db_close(*state);
    free(*state);
    return 0;
}

/* Returns 1 if the command has expired. */
static int compare_at(
    struct db *db, const struct inbox_row *row, const struct inbox_now *now)
{
    int64_t has_expired = 0;
    int64_t left_ms = 0;

    assert_ok(SQL_GET(db,
        "SELECT ms <= 0, max(ms, 1) FROM (SELECT" INBOX_LEFT_MS(
            "?1", "?2", "?3") " AS ms FROM inbox)",
        SQL_BLOB(now->boot, 16), SQL_INT(now->mono_ms), SQL_INT(now->wall_ms),
        SQL_TO(&has_expired), SQL_TO(&left_ms)));
    if (has_expired != postbag__inbox_is_expired(row, now) ||
        (uint64_t)left_ms != postbag__inbox_command(row, *now).expires_in_ms)
        fail_msg("SQL leaves %lld ms at wall %lld, mono %lld, boot %d; received"
                 " %lld, boot %d, lifetime %lld, expirytime %lld",
            (long long)(has_expired ? 0 : left_ms), (long long)now->wall_ms,
            (long long)now->mono_ms, now->boot[0],
            (long long)row->received.wall_ms, row->received.boot[0],
            (long long)row->expires_ms, (long long)row->expiry_time_ms);
    return (int)has_expired;
}

/* Compares at each later state of the clocks, and counts each verdict. */
static void compare(struct db *db, int verdicts[2])
{
    struct inbox_now now = {.boot = boots[0]};
    struct inbox_row row;
    struct stmt s;

    assert_int_equal(postbag__inbox_next(db, &s, "c", 0, &now, &row), 1);
    assert_string_equal(row.damage.text, "");
    for (size_t boot = 0; boot < COUNT(boots); boot++)
        for (size_t wall = 0; wall < COUNT(walls_ms); wall++)
            for (size_t mono = 0; mono < COUNT(monos_ms); mono++) {
                now = (struct inbox_now){.boot = boots[boot],
                    .mono_ms = monos_ms[mono],
                    .wall_ms = walls_ms[wall]};
                verdicts[compare_at(db, &row, &now)]++;
            }
    postbag__finish(&s);
}

static void compare_arrivals(struct db *db)
{
    int verdicts[2] = {0};

    for (size_t wall = 0; wall < COUNT(walls_ms); wall++)
        for (size_t life = 0; life < COUNT(lifetimes_ms); life++)
            for (size_t header = 0; header < COUNT(headers); header++) {
                assert_ok(SQL_RUN(db,
                    "UPDATE inbox SET received_ms = ?1,"
                    " expires_ms = nullif(?2, 0), headers = ?3",
                    SQL_INT(walls_ms[wall]), SQL_INT(lifetimes_ms[life]),
                    SQL_TEXT(headers[header])));
                compare(db, verdicts);
            }
    assert_true(verdicts[0] > 1000 && verdicts[1] > 1000);
}

CASE(test_code_and_sql_agree_on_each_deadline)
{
    assert_ok(SQL_RUN(&t->db, "UPDATE inbox SET boot = ?1, mono_ms = 100000",
        SQL_BLOB(boots[0], 16)));
    compare_arrivals(&t->db);
}

CASE(test_they_agree_on_a_command_that_has_no_boot)
{
    compare_arrivals(&t->db);
}

int main(void)
{
    return run_cases();
}
