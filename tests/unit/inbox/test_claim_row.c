/* SPDX-License-Identifier: MIT */
/*
 * Tests the inbox row that postbag_inbox_claim writes for a request. An id longer
 * than 255 bytes is stored as its hash, as a command's id is. The row's timestamps
 * record when the request was finished, not when it was claimed.
 */
#include <stdlib.h>

#include "claim_fixture.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct clock_fixture *o, name)

/* The fixture of claim_fixture.h, plus a boot id and clocks that the test sets. */
struct clock_fixture {
    struct claim_fixture claim_fixture;
    struct postbag_port port;
    uint8_t boot;
    int64_t wall_ms, mono_ms;
};

static int64_t wall_ms(void *ctx)
{
    return ((struct clock_fixture *)ctx)->wall_ms;
}

static int64_t mono_us(void *ctx)
{
    return ((struct clock_fixture *)ctx)->mono_ms * 1000;
}

static int boot_id(void *ctx, uint8_t out[16])
{
    memset(out, ((struct clock_fixture *)ctx)->boot, 16);
    return POSTBAG_OK;
}

/* Simulates a reboot, and opens a new writer. */
static void boot(struct clock_fixture *o)
{
    struct postbag_writer_config c = {.struct_size = sizeof(c)};

    if (o->boot++ > 0)
        claim_disconnect(&o->claim_fixture);
    o->mono_ms = 1000;
    o->claim_fixture.db = tempdb_connect(&o->claim_fixture.t);
    c.db = o->claim_fixture.db;
    c.port = &o->port;
    (void)sqlite3_busy_timeout(c.db, 60000);
    assert_ok(postbag_writer_open(&o->claim_fixture.w, &c, NULL));
}

static int set_up(void **state)
{
    struct clock_fixture *o = calloc(1, sizeof(*o));

    assert_non_null(o);
    claim_create_db(&o->claim_fixture);
    o->port = *postbag_linux_port();
    o->port.ctx = o;
    o->port.wall_ms = wall_ms;
    o->port.mono_us = mono_us;
    o->port.boot_id = boot_id;
    o->wall_ms = INT64_C(1800000000000);
    boot(o);
    *state = o;
    return 0;
}

static int tear_down(void **state)
{
    struct clock_fixture *o = *state;

    assert_db_valid(&o->claim_fixture.t);
    claim_disconnect(&o->claim_fixture);
    tempdb_remove(&o->claim_fixture.t);
    free(o);
    return 0;
}

/* ---- the time of the finish --------------------------------------------- */

static void begin_request(struct clock_fixture *o)
{
    assert_int_equal(
        claim_and_commit(&o->claim_fixture, "a", ""), POSTBAG_CLAIM_NEW);
}

static void finish_request(struct clock_fixture *o)
{
    struct claim_fixture *d = &o->claim_fixture;

    assert_ok(postbag_begin(d->w));
    assert_ok(postbag_inbox_finish(d->w, d->claim.arrival, "201", 3));
    assert_ok(postbag_commit(d->w));
}

static void expect_moment(struct clock_fixture *o, const char *moment)
{
    assert_string_equal(
        sql_text(o->claim_fixture.db,
            "SELECT hex(substr(boot, 1, 1)), mono_ms, processed_ms FROM inbox"),
        moment);
}

/*
 * Finishing a request must update the row's time. Otherwise the retention period of
 * the row would start at the claim, and end too early.
 */
CASE(test_age_of_a_request_counts_from_when_it_was_finished)
{
    o->wall_ms = 60000; /* the wall clock is not set, so it says 1970 */
    begin_request(o);
    expect_moment(o, "01|1000|NULL");
    o->mono_ms = INT64_C(86400000);
    finish_request(o);
    expect_moment(o, "01|86400000|60000");
}

CASE(test_request_records_the_boot_in_which_it_was_finished)
{
    begin_request(o);
    boot(o);
    o->mono_ms = 500;
    finish_request(o);
    expect_moment(o, "02|500|1800000000000");
}

/* ---- ids ---------------------------------------------------------------- */

CASE(test_id_longer_than_255_bytes_is_stored_as_its_hash)
{
    struct claim_fixture *d = &((struct clock_fixture *)o)->claim_fixture;
    char id[301];

    memset(id, 'x', sizeof(id));
    id[255] = '\0';
    assert_int_equal(claim_and_commit(d, id, ""), POSTBAG_CLAIM_NEW);
    assert_int_equal(
        sql_get(d->db, "SELECT typeof(id) = 'text' AND length(id) = 255"
                       " FROM inbox"),
        1);
    id[255] = 'x';
    id[300] = '\0';
    assert_int_equal(claim_and_commit(d, id, ""), POSTBAG_CLAIM_NEW);
    assert_int_equal(claim_and_commit(d, id, ""), POSTBAG_CLAIM_IN_PROGRESS);
    assert_int_equal(claim_and_commit(d, id, "else"), POSTBAG_CLAIM_CONFLICT);
    /* An id that differs only in its last byte is another request. */
    id[299] = 'y';
    assert_int_equal(claim_and_commit(d, id, ""), POSTBAG_CLAIM_NEW);
    id[299] = 'x';
    assert_string_equal(
        sql_text(d->db, "SELECT typeof(id), lower(hex(id)) FROM inbox"
                        " WHERE seen = 2"),
        "blob|"
        "0d4e2ca9e9cbced7a7a5380eb29e1a3783b9b6d0db72de36a1051038e1c1fbc7");
}

int main(void)
{
    return run_cases();
}
