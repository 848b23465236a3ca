/* SPDX-License-Identifier: MIT */
/*
 * An operator requeues or discards a command whose version was never accepted.
 * Later versions then do not count it as a gap.
 */
#include "inbox/inbox_repair.h"
#include "inbox_versions.h"

#define CASE(name) CASE_WITH(set_up, tear_down, name)

static const struct order_rules refuse = {
    .gap = ORDER_REFUSE, .repeat = ORDER_REFUSE, .back = ORDER_REFUSE};
static const struct order_rules defer = {.gap = ORDER_DEFER,
    .repeat = ORDER_REFUSE,
    .back = ORDER_REFUSE,
    .defer_ms = 1000,
    .defer_rows = 10};

static struct inbox_world *begin(void **state, const struct order_rules *rules)
{
    struct inbox_world *w = *state;

    set_rules(w, rules);
    return w;
}

static struct postbag_inbox_choice by_id(const char *id)
{
    const struct postbag_inbox_choice c = {.id = id, .id_len = strlen(id)};

    return c;
}

/* Requeues the command with this id, or all dead commands if id is NULL. */
static void requeue(struct inbox_world *w, const char *id, int64_t count)
{
    const struct postbag_inbox_choice all = {0};
    const struct postbag_inbox_choice which = id == NULL ? all : by_id(id);
    int64_t n;

    assert_ok(postbag__begin(&w->t.db, DB_FULL));
    assert_ok(postbag__inbox_requeue(&w->t.db, &which, &n));
    assert_ok(postbag__commit(&w->t.db));
    assert_int_equal(n, count);
}

static void discard(struct inbox_world *w, const char *id)
{
    const struct moment now = {.wall_ms = 7, .mono_ms = 8, .boot = {9}};
    const struct postbag_inbox_choice which = by_id(id);
    int64_t n;

    assert_ok(postbag__begin(&w->t.db, DB_FULL));
    assert_ok(postbag__inbox_discard(&w->t.db, &which, &now, &n));
    assert_ok(postbag__commit(&w->t.db));
    assert_int_equal(n, 1);
}

static int64_t last_version(struct inbox_world *w)
{
    return temp_db_get(&w->t, "SELECT last_version FROM inbox_key");
}

/* A redelivery would be a duplicate of the dead command, so it cannot help. */
CASE(test_inbox_repair_requeued_gap_ends_the_refusals)
{
    struct inbox_world *w = begin(state, &refuse);

    send_all(w, "132");
    requeue(w, "1-3", 1);
    assert_int_equal(last_version(w), 3);
    send(w, "cmd/a", "k", "4", "next");
    work(w);
    assert_int_equal(refused(w, "version gap"), 0);
    assert_int_equal(told_count, 4);
}

CASE(test_inbox_repair_requeue_all_records_the_highest_version)
{
    struct inbox_world *w = begin(state, &refuse);

    send_all(w, "1635");
    send(w, "cmd/a", "other", "4", "o4");
    requeue(w, NULL, 3);
    work(w);
    assert_int_equal(told_count, 5);
    send(w, "cmd/a", "k", "7", "next");
    send(w, "cmd/a", "other", "5", "o5");
    work(w);
    assert_int_equal(told_count, 7);
    expect_told(5, 7, 6, POSTBAG_ORDER_NEXT);
}

CASE(test_inbox_repair_requeue_never_lowers_the_last_version)
{
    struct inbox_world *w = begin(state, &refuse);

    send_all(w, "53");
    requeue(w, "1-3", 1);
    assert_int_equal(last_version(w), 5);
}

/*
 * Version 9 was accepted before its command died. The sender has since restarted at
 * version 1.
 */
CASE_OF(set_up, tear_down, struct inbox_world *w,
    test_inbox_repair_requeue_does_not_record_a_version_twice)
{
    send_all(w, "9");
    temp_db_run(&w->t, "UPDATE inbox SET state = 'dead', processed_ms = 1");
    send(w, "cmd/a", "k", "1", "anew");
    requeue(w, NULL, 1);
    assert_int_equal(last_version(w), 1);
}

CASE(test_inbox_repair_discarded_gap_ends_the_refusals)
{
    struct inbox_world *w = begin(state, &refuse);

    send_all(w, "1342");
    discard(w, "1-3");
    discard(w, "2-4");
    send(w, "cmd/a", "k", "5", "next");
    work(w);
    assert_int_equal(told_count, 3);
    expect_told(2, 5, 4, POSTBAG_ORDER_NEXT);
}

CASE(test_inbox_repair_discarded_deferred_version_is_no_gap)
{
    struct inbox_world *w = begin(state, &defer);

    send_all(w, "134");
    discard(w, "1-3");
    work(w);
    assert_int_equal(told_count, 1);
    send(w, "cmd/a", "k", "2", "late");
    work(w);
    assert_int_equal(told_count, 3);
    expect_told(1, 2, 1, POSTBAG_ORDER_NEXT);
    expect_told(2, 4, 3, POSTBAG_ORDER_NEXT);
}

/*
 * A discarded version closes the gap for later versions. It is not recorded as
 * accepted, so the same version can still arrive under another id.
 */
CASE(test_inbox_repair_discarded_version_can_be_sent_again)
{
    struct inbox_world *w = begin(state, &refuse);

    send_all(w, "132");
    discard(w, "1-3");
    send(w, "cmd/a", "k", "3", "under another id");
    send(w, "cmd/a", "k", "5", "gap");
    work(w);
    assert_int_equal(told_count, 3);
    expect_told(2, 3, 2, POSTBAG_ORDER_NEXT);
    assert_int_equal(refused(w, "version gap"), 1);
}

int main(void)
{
    return run_cases();
}
