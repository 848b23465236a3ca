/* SPDX-License-Identifier: MIT */
/*
 * Tests how an operator requeues or discards a command that was refused or deferred
 * because of its version. Afterwards, later versions of the same key must be
 * accepted.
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

/*
 * Version 3 arrives before version 2, so it is refused and becomes dead. Sending it
 * again would not help, because it would be ignored as a duplicate. So the operator
 * requeues it, which must record 3 as the key's last version. Otherwise version 3
 * would still seem to be missing, and all later versions would be refused.
 */
CASE(test_next_version_is_accepted_after_a_refused_one_is_requeued)
{
    struct inbox_world *w = begin(state, &refuse);

    send_all(w, "132");
    requeue(w, "1-3", 1);
    assert_int_equal(last_version(w), 3);
    send(w, "cmd/a", "k", "4", "next");
    work(w);
    assert_int_equal(refused(w, "version gap"), 0);
    assert_int_equal(seen_count, 4);
}

CASE(test_requeuing_all_commands_records_the_highest_version_of_each_key)
{
    struct inbox_world *w = begin(state, &refuse);

    send_all(w, "1635");
    send(w, "cmd/a", "other", "4", "o4");
    requeue(w, NULL, 3);
    work(w);
    assert_int_equal(seen_count, 5);
    send(w, "cmd/a", "k", "7", "next");
    send(w, "cmd/a", "other", "5", "o5");
    work(w);
    assert_int_equal(seen_count, 7);
    expect_seen(5, 7, 6, POSTBAG_ORDER_NEXT);
}

CASE(test_requeuing_never_lowers_the_last_version_of_a_key)
{
    struct inbox_world *w = begin(state, &refuse);

    send_all(w, "53");
    requeue(w, "1-3", 1);
    assert_int_equal(last_version(w), 5);
}

/*
 * Version 9 is accepted, and its command later becomes dead. The sender then
 * restarts its versions at 1. Requeuing the dead command must not make 9 the key's
 * last version again.
 */
CASE_OF(set_up, tear_down, struct inbox_world *w,
    test_requeuing_an_accepted_command_leaves_the_last_version_unchanged)
{
    send_all(w, "9");
    temp_db_run(&w->t, "UPDATE inbox SET state = 'dead', processed_ms = 1");
    send(w, "cmd/a", "k", "1", "anew");
    requeue(w, NULL, 1);
    assert_int_equal(last_version(w), 1);
}

CASE(test_next_version_is_accepted_after_refused_ones_are_discarded)
{
    struct inbox_world *w = begin(state, &refuse);

    send_all(w, "1342");
    discard(w, "1-3");
    discard(w, "2-4");
    send(w, "cmd/a", "k", "5", "next");
    work(w);
    assert_int_equal(seen_count, 3);
    expect_seen(2, 5, 4, POSTBAG_ORDER_NEXT);
}

CASE(test_later_versions_do_not_wait_for_a_discarded_command)
{
    struct inbox_world *w = begin(state, &defer);

    send_all(w, "134");
    discard(w, "1-3");
    work(w);
    assert_int_equal(seen_count, 1);
    send(w, "cmd/a", "k", "2", "late");
    work(w);
    assert_int_equal(seen_count, 3);
    expect_seen(1, 2, 1, POSTBAG_ORDER_NEXT);
    expect_seen(2, 4, 3, POSTBAG_ORDER_NEXT);
}

/*
 * Version 3 is refused and then discarded. Later versions no longer wait for it.
 * But it is not recorded as accepted, so the sender can send version 3 again under
 * another id.
 */
CASE(test_discarded_version_can_be_sent_again_under_another_id)
{
    struct inbox_world *w = begin(state, &refuse);

    send_all(w, "132");
    discard(w, "1-3");
    send(w, "cmd/a", "k", "3", "under another id");
    send(w, "cmd/a", "k", "5", "gap");
    work(w);
    assert_int_equal(seen_count, 3);
    expect_seen(2, 3, 2, POSTBAG_ORDER_NEXT);
    assert_int_equal(refused(w, "version gap"), 1);
}

int main(void)
{
    return run_cases();
}
