/* SPDX-License-Identifier: MIT */
/*
 * Tests the bookmark, which speeds up the search for the next due command. It lets
 * the search skip commands that are known to be waiting. The search must find the
 * same command with and without a bookmark.
 */
#include "inbox/bookmark.h"
#include "inbox/inbox_repair.h"
#include "inbox_world.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

static struct inbox_world *w;
static struct bookmark bookmark;
static const uint8_t boot[16] = {1};
static struct inbox_now now;

static int set_up(void **state)
{
    (void)state;
    w = world_new();
    bookmark = (struct bookmark){0};
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    world_free(w);
    return 0;
}

/* Inserts a due command with this key. If `key` is 0, the command has no key. */
static void add(unsigned key)
{
    sql_run(w->t.db.handle,
        "INSERT INTO inbox(consumer, id, topic, payload, received_ms, key)"
        " VALUES ('a', randomblob(16), 't', '', 0, nullif(%u, 0))",
        key);
}

static int64_t next(struct bookmark *with)
{
    struct inbox_row row;
    struct stmt s;
    int64_t from = INT64_MIN;
    int found;

    now = postbag__inbox_now(&w->port, boot);
    if (with != NULL)
        assert_true(
            postbag__bookmark_find(with, &w->t.db, "a", &now, &from) >= 0);
    found = postbag__inbox_next(&w->t.db, &s, "a", from, &now, &row);
    postbag__finish(&s);
    assert_true(found >= 0);
    return found ? row.arrival : 0;
}

static void block_a_key(void)
{
    for (int i = 0; i < 100; i++)
        add(99);
    assert_int_equal(next(&bookmark), 1);
    assert_ok(postbag__inbox_retry(&w->t.db, 1, &now, 3600000, 1, "later"));
    assert_int_equal(next(&bookmark), 0);
    assert_int_equal(bookmark.after, 100);
}

static unsigned below(unsigned bound)
{
    static uint32_t seed = 48;

    seed = seed * 1664525u + 1013904223u;
    return (seed >> 16) % bound;
}

static void repair_a_recent_one(void)
{
    const struct moment at = {0};
    const struct postbag_inbox_choice which = {
        .arrival = bookmark.newest - below(10)};
    int64_t count;

    assert_ok(below(2) ? postbag__inbox_requeue(&w->t.db, &which, &count)
                       : postbag__inbox_discard(&w->t.db, &which, &at, &count));
}

CASE(test_search_finds_the_same_command_with_and_without_a_bookmark)
{
    block_a_key();
    for (int i = 0; i < 2000; i++) {
        int64_t arrival = next(&bookmark);

        assert_int_equal(arrival, next(NULL));
        if (arrival != 0 && below(2) == 0)
            assert_ok(postbag__inbox_retry(
                &w->t.db, arrival, &now, below(20), 1, "e"));
        else if (arrival != 0)
            assert_ok(below(3) ? postbag__inbox_done(&w->t.db, arrival, &now, 1)
                               : postbag__inbox_dead(
                                     &w->t.db, arrival, &now, 1, "e"));
        if (below(4) == 0)
            add(below(4));
        if (below(20) == 0)
            repair_a_recent_one();
        world_pass_ms(w, 1);
    }
}

CASE(test_command_is_unblocked_a_minute_after_plain_sql_deletes_its_predecessor)
{
    block_a_key();
    sql_run(w->t.db.handle, "DELETE FROM inbox WHERE arrival = 1");
    world_pass_ms(w, 60000);
    assert_int_equal(next(&bookmark), 2);
}

int main(void)
{
    return run_cases();
}
