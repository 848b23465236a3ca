/* SPDX-License-Identifier: MIT */
/* Tests the contents of the live state file, in which a running relay shows its
 * status, and how often that file is written. */
#include "engine/state_file.h"

#include <stdlib.h>
#include <unistd.h>

#include "sim_port.h"
#include "tempdb.h"
#include "unit.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

struct world {
    struct tempdb t; /* Only the temporary folder is used, not the database. */
    struct sim_port sim;
    struct state_file state_file;
    struct state_facts facts;
    struct log log;
    unsigned warnings;
};

static void count_warnings(void *ctx, const struct postbag_log_line *line)
{
    struct world *w = ctx;

    w->warnings += line->level == POSTBAG_LOG_WARNING;
}

static int set_up(void **state)
{
    static struct world w;

    memset(&w, 0, sizeof(w));
    tempdb_make(&w.t);
    sim_port_init(&w.sim);
    w.log.write = count_warnings;
    w.log.ctx = &w;
    w.facts.is_owner = 1;
    w.facts.link = "up";
    w.facts.inbound = "off";
    w.facts.error = "";
    assert_ok(postbag__state_file_open(
        &w.state_file, &w.sim.port, w.t.folder, "/data/gw.db", "main"));
    *state = &w;
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;

    tempdb_remove(&w->t);
    return 0;
}

static void step(struct world *w)
{
    postbag__state_file_step(
        &w->state_file, &w->log, w->sim.mono_us, &w->facts);
}

static unsigned writes(const struct world *w)
{
    return w->sim.calls[SIM_REPLACE_FILE];
}

static const char *content(const struct world *w)
{
    static char text[4000];
    FILE *f = fopen(w->state_file.path, "r");
    size_t len;

    assert_non_null(f);
    len = fread(text, 1, sizeof(text) - 1, f);
    assert_int_equal(fclose(f), 0);
    text[len] = '\0';
    return text;
}

/* ---- contents ---- */

CASE(test_live_state_file_contains_every_field)
{
    w->facts = (struct state_facts){
        .is_owner = 1,
        .link = "down",
        .inbound = "connecting",
        .error = "refused",
        .stalled = "full",
        .link_attempts = 1,
        .next_try_ms = 2,
        .stats.in_flight = 3,
        .last_puback_ms = 4,
        .stats.delivered = 5,
        .put_seq = 6,
        .wal_frames = 7,
        .stats.accepted = 8,
        .stats.duplicates = 9,
        .stats.nacks = 10,
        .stats.put_to_puback = {16, {0, 2}},
        .server = 11,
        .bulk_rate = 14,
        .bulk_bytes_rate = 15,
        .pace_all = 1,
        .own_certificate_end_s = 12,
        .server_certificate_end_s = 13,
        .is_held_full = 1,
    };
    step(w);
    assert_has(content(w),
        "mono_ms=60000\nboot=01010101010101010101010101010101\nrole=owner\n"
        "link=down\nlink_attempts=1\nnext_try_ms=2\n"
        "last_puback_ms=4\nput_seq=6\nrate_delivered_milli=-1\n"
        "error=refused\ninbound=connecting\nwal_frames=7\n"
        "server=11\nown_certificate_end_s=12\n"
        "server_certificate_end_s=13\n"
        "held_full=1\nstalled=full\nbulk_rate=14\nbulk_bytes_rate=15\n"
        "pace_all=1\nsent=0\ndelivered=5\n");
    assert_has(content(w), "\nin_flight=3\n");
    assert_has(content(w), "\naccepted=8\nduplicates=9\nconflicts=0\nnacks=10\n"
                           "bulk_waits=0\nbulk_began_s=0\n"
                           "put_to_puback=16 0 2 0 0 0 0 0 0 0 0 0 0\n");
}

CASE(test_relay_without_the_lease_is_shown_as_a_standby)
{
    w->facts.is_owner = 0;
    step(w);
    assert_has(content(w), "\nrole=standby\n");
}

CASE(test_largest_values_fit_in_the_state_file)
{
    /* The longest error text that a link can have. */
    char error[280];

    memset(error, 'e', sizeof(error) - 1);
    error[sizeof(error) - 1] = '\0';
    w->facts = (struct state_facts){
        .link = "connecting",
        .inbound = "connecting",
        .error = error,
        .stalled = "replaced",
        .link_attempts = UINT32_MAX,
        .next_try_ms = INT64_MIN,
        .last_puback_ms = INT64_MIN,
        .put_seq = INT64_MIN,
        .wal_frames = INT64_MIN,
        .server = UINT32_MAX,
        .bulk_rate = UINT32_MAX,
        .bulk_bytes_rate = UINT32_MAX,
        .pace_all = UINT32_MAX,
        .own_certificate_end_s = INT64_MIN,
        .server_certificate_end_s = INT64_MIN,
        .is_held_full = 1,
        .asked_ms = INT64_MIN,
        .question = "answered",
        .health = "accepted",
    };
    memset(&w->facts.stats, 0xff, sizeof(w->facts.stats));
    w->facts.stats.command_sent_to_done.buckets[POSTBAG_BUCKETS - 1]--;
    w->state_file.rate_milli = INT64_MIN;
    step(w);
    assert_has(content(w), " 4294967294\n");
    assert_has(content(w), "\nhealth=accepted\n");
}

/* 50 messages in 10 s are 5 per second, even if the counter wraps. */
CASE(test_delivery_rate_covers_the_last_ten_seconds)
{
    w->facts.stats.delivered = UINT32_MAX - 10;
    step(w);
    sim_pass_ms(&w->sim, 10000);
    w->facts.stats.delivered += 50;
    step(w);
    assert_has(content(w), "\nrate_delivered_milli=5000\n");
}

CASE(test_delivery_rate_falls_to_zero_when_nothing_is_delivered)
{
    step(w);
    w->facts.stats.delivered = 50;
    sim_pass_ms(&w->sim, 10000);
    step(w);
    sim_pass_ms(&w->sim, 10000);
    step(w);
    assert_has(content(w), "\nrate_delivered_milli=0\n");
}

/* ---- write frequency ---- */

CASE(test_unchanged_state_is_not_written_again)
{
    step(w);
    sim_pass_ms(&w->sim, 10000);
    /* This step writes the file once more, because the delivery rate is first known
     * after 10 s. */
    step(w);
    w->sim.calls[SIM_REPLACE_FILE] = 0;
    for (int i = 0; i < 100; i++) {
        sim_pass_ms(&w->sim, 1000);
        step(w);
    }
    assert_int_equal(writes(w), 0);
}

CASE(test_state_file_is_written_once_a_second_during_constant_changes)
{
    for (int i = 0; i < 1000; i++) {
        w->facts.stats.delivered++;
        step(w);
        sim_pass_ms(&w->sim, 10);
    }
    assert_int_equal(writes(w), 10);
}

/* The file is written at most once a second, so this change must wait. The deadline
 * must then wake the engine to write the change. Without that wake-up, the file
 * could stay out of date for a long time. */
CASE(test_change_is_not_written_until_one_second_after_the_previous_write)
{
    int64_t deadline;

    step(w);
    sim_pass_ms(&w->sim, 300);
    w->facts.link = "down";
    step(w);
    deadline = postbag__state_file_deadline(&w->state_file, w->sim.mono_us);
    assert_int_equal(deadline, w->sim.mono_us + 700 * 1000);
    sim_pass_ms(&w->sim, 700);
    step(w);
    assert_has(content(w), "\nlink=down\n");
}

CASE(test_no_wake_up_is_planned_when_the_state_file_is_up_to_date)
{
    step(w);
    sim_pass_ms(&w->sim, 1000);
    step(w);
    assert_int_equal(
        postbag__state_file_deadline(&w->state_file, w->sim.mono_us),
        INT64_MAX);
}

/* ---- write errors ---- */

CASE(test_write_error_is_logged_once_and_stops_writes_for_a_minute)
{
    w->sim.fails[SIM_REPLACE_FILE] = POSTBAG_EIO;
    for (int i = 0; i < 60; i++) {
        w->facts.stats.delivered++;
        step(w);
        sim_pass_ms(&w->sim, 999);
    }
    assert_int_equal(writes(w), 1);
    assert_int_equal(w->warnings, 1);
}

CASE(test_failed_write_is_retried_after_a_minute)
{
    w->sim.fails[SIM_REPLACE_FILE] = POSTBAG_EIO;
    step(w);
    w->sim.fails[SIM_REPLACE_FILE] = POSTBAG_OK;
    assert_int_equal(
        postbag__state_file_deadline(&w->state_file, w->sim.mono_us),
        w->sim.mono_us + 60 * 1000 * 1000);
    sim_pass_ms(&w->sim, 60000);
    step(w);
    assert_has(content(w), "\nlink=up\n");
    assert_int_equal(w->warnings, 1);
}

/* ---- open ---- */

CASE(test_no_state_file_is_written_if_run_dir_is_none)
{
    assert_ok(postbag__state_file_open(
        &w->state_file, &w->sim.port, "none", "/data/gw.db", "main"));
    step(w);
    assert_int_equal(writes(w), 0);
    assert_int_equal(
        postbag__state_file_deadline(&w->state_file, w->sim.mono_us),
        INT64_MAX);
}

CASE(test_run_dir_that_is_too_long_is_refused)
{
    char run_dir[sizeof(w->state_file.path)];

    memset(run_dir, 'd', sizeof(run_dir) - 1);
    run_dir[sizeof(run_dir) - 1] = '\0';
    assert_int_equal(postbag__state_file_open(&w->state_file, &w->sim.port,
                         run_dir, "/gw.db", "main"),
        POSTBAG_ETOOBIG);
}

CASE(test_opening_the_state_file_fails_if_the_boot_id_cannot_be_read)
{
    w->sim.fails[SIM_BOOT_ID] = POSTBAG_EIO;
    assert_int_equal(postbag__state_file_open(&w->state_file, &w->sim.port,
                         w->t.folder, "/gw.db", "main"),
        POSTBAG_EIO);
}

int main(void)
{
    return run_cases();
}
