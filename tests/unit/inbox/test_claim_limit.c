/* SPDX-License-Identifier: MIT */
/*
 * Tests that inbox_max_rows limits the requests that an application has claimed
 * with postbag_inbox_claim but not yet finished.
 */
#include "claim_fixture.h"

#define CASE(name) \
    CASE_OF(claim_set_up, claim_tear_down, struct claim_fixture *d, name)

CASE(test_claim_limit_refuses_new_claims_but_not_repeats)
{
    sql_run(d->db, "UPDATE inbox_sum SET max_rows = 2");
    assert_int_equal(claim_and_commit(d, "a", "open"), POSTBAG_CLAIM_NEW);
    assert_int_equal(claim_and_commit(d, "b", "open"), POSTBAG_CLAIM_NEW);
    assert_ok(postbag_begin(d->w));
    insert_effect(d, "kept");
    assert_int_equal(claim_request(d, "c", "open"), POSTBAG_EFULL);
    assert_has(postbag_writer_fault(d->w)->text, "inbox_max_rows");
    assert_ok(claim_request(d, "a", "open"));
    assert_int_equal(d->claim.is, POSTBAG_CLAIM_IN_PROGRESS);
    assert_ok(postbag_inbox_finish(d->w, d->claim.arrival, NULL, 0));
    assert_ok(postbag_commit(d->w));
    assert_int_equal(count_effects(d), 1);
    /* A finished claim no longer counts against the limit. */
    assert_int_equal(claim_and_commit(d, "c", "open"), POSTBAG_CLAIM_NEW);
    assert_int_equal(sql_get(d->db, "SELECT open_rows FROM inbox_sum"), 2);
}

CASE(test_claims_are_not_limited_if_max_rows_is_zero)
{
    sql_run(d->db, "UPDATE inbox_sum SET max_rows = 0");
    assert_int_equal(claim_and_commit(d, "a", "open"), POSTBAG_CLAIM_NEW);
    assert_int_equal(claim_and_commit(d, "b", "open"), POSTBAG_CLAIM_NEW);
}

/*
 * A program could insert claims with plain SQL and never finish them. The limit
 * must keep such a program from filling the disk.
 */
CASE(test_claim_limit_applies_to_claims_inserted_by_plain_sql)
{
    sql_run(d->db, "UPDATE inbox_sum SET max_rows = 1");
    assert_int_equal(claim_and_commit(d, "a", "open"), POSTBAG_CLAIM_NEW);
    sql_fails(d->db, "postbag: inbox is full: ",
        "INSERT INTO inbox(consumer, id, state, received_ms)"
        " VALUES ('c', 'x', 'claimed', 1)");
}

int main(void)
{
    return run_cases();
}
