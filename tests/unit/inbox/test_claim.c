/* SPDX-License-Identifier: MIT */
/*
 * Tests postbag_inbox_claim, with which an application registers a request's id
 * before it acts. A repeated request has no second effect, and gets the stored
 * result. This also holds after a crash, or after a COMMIT whose outcome is
 * unknown.
 */
#include "wal_syncs.h"

#include <sys/wait.h>
#include <unistd.h>

#include "claim_fixture.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct claim_fixture *d, name)

static int set_up(void **state)
{
    wal_syncs_fail = 0;
    return claim_set_up(state);
}

static int tear_down(void **state)
{
    return claim_tear_down(state);
}

static void expect_result(struct claim_fixture *d, const char *text)
{
    assert_int_equal(d->claim.is, POSTBAG_CLAIM_DONE);
    assert_int_equal(d->claim.result_len, strlen(text));
    assert_memory_equal(d->claim.result, text, strlen(text));
}

/* ---- claim results ----------------------------------------------------- */

CASE(test_repeated_request_gets_the_stored_result_and_has_no_effect)
{
    assert_int_equal(process_request(d, "a"), POSTBAG_CLAIM_NEW);
    assert_true(d->claim.claimed_ms > 0);
    assert_ok(postbag_commit(d->w));
    for (int i = 0; i < 3; i++) {
        assert_int_equal(process_request(d, "a"), POSTBAG_CLAIM_DONE);
        expect_result(d, "201");
        assert_ok(postbag_commit(d->w));
    }
    assert_int_equal(count_effects(d), 1);
    assert_int_equal(sql_get(d->db, "SELECT seen FROM inbox"), 4);
}

CASE(test_stored_result_survives_a_restart)
{
    (void)process_request(d, "a");
    assert_ok(postbag_commit(d->w));
    claim_disconnect(d);
    claim_connect(d);
    (void)claim_and_commit(d, "a", "open");
    expect_result(d, "201");
}

CASE(test_same_id_with_other_content_is_a_conflict)
{
    (void)process_request(d, "a");
    assert_ok(postbag_commit(d->w));
    assert_int_equal(claim_and_commit(d, "a", "shut"), POSTBAG_CLAIM_CONFLICT);
    assert_int_equal(d->claim.arrival, 0);
    assert_null(d->claim.result);
    assert_int_equal(claim_and_commit(d, "a", "open"), POSTBAG_CLAIM_DONE);
    assert_string_equal(
        sql_text(d->db, "SELECT state, seen FROM inbox"), "done|2");
}

CASE(test_request_is_new_if_its_consumer_or_source_or_id_differs)
{
    static const struct postbag_request all[] = {{.struct_size = sizeof(all[0]),
                                                     .consumer = "http",
                                                     .id = "a",
                                                     .id_len = 1},
        {.struct_size = sizeof(all[0]),
            .consumer = "ble",
            .id = "a",
            .id_len = 1},
        {.struct_size = sizeof(all[0]),
            .consumer = "http",
            .source = "/app",
            .id = "a",
            .id_len = 1},
        {.struct_size = sizeof(all[0]),
            .consumer = "http",
            .id = "a\0",
            .id_len = 2},
        {.struct_size = sizeof(all[0]),
            .consumer = "http",
            .id = "\xff",
            .id_len = 1}};

    assert_ok(postbag_begin(d->w));
    for (size_t i = 0; i < COUNT(all); i++) {
        d->claim.struct_size = sizeof(d->claim);
        assert_ok(postbag_inbox_claim(d->w, &all[i], &d->claim));
        assert_int_equal(d->claim.is, POSTBAG_CLAIM_NEW);
    }
    assert_ok(postbag_commit(d->w));
    assert_string_equal(
        sql_text(d->db, "SELECT typeof(id) FROM inbox ORDER BY arrival"),
        "text text text blob blob");
}

CASE(test_missing_result_is_distinguished_from_an_empty_result)
{
    assert_ok(postbag_begin(d->w));
    assert_ok(claim_request(d, "a", ""));
    assert_ok(postbag_inbox_finish(d->w, d->claim.arrival, NULL, 0));
    assert_ok(claim_request(d, "b", ""));
    assert_ok(postbag_inbox_finish(d->w, d->claim.arrival, "", 0));
    assert_ok(postbag_commit(d->w));
    assert_int_equal(claim_and_commit(d, "a", ""), POSTBAG_CLAIM_DONE);
    assert_null(d->claim.result);
    assert_int_equal(claim_and_commit(d, "b", ""), POSTBAG_CLAIM_DONE);
    assert_non_null(d->claim.result);
    assert_int_equal(d->claim.result_len, 0);
}

CASE(test_finished_request_is_stored_with_its_id_hash_and_result)
{
    (void)process_request(d, "a");
    assert_ok(postbag_commit(d->w));
    assert_string_equal(
        sql_text(d->db, "SELECT consumer, source, id, length(content_hash),"
                        " state, attempts, CAST(result AS TEXT),"
                        " processed_ms >= received_ms, topic, payload"
                        " FROM inbox"),
        "http||a|32|done|1|201|1|NULL|NULL");
    /*
     * content_hash is the SHA-256 of the request's content, "open".
     * docs/database-format.md specifies this, so that other programs can write
     * such rows.
     */
    assert_string_equal(
        sql_text(d->db, "SELECT lower(hex(content_hash)) FROM inbox"),
        "2348f998744212575d85959674f9607ab26f67708a917157472832386337c904");
}

/* ---- invalid calls ----------------------------------------------------- */

CASE(test_claim_needs_a_transaction)
{
    assert_int_equal(claim_request(d, "a", ""), POSTBAG_ENOTXN);
    assert_int_equal(postbag_inbox_finish(d->w, 1, NULL, 0), POSTBAG_ENOTXN);
    assert_int_equal(sql_get(d->db, "SELECT count(*) FROM inbox"), 0);
}

CASE(test_claim_refuses_invalid_request_fields)
{
    static const char long_text[] = /* 65 bytes */
        "01234567890123456789012345678901234567890123456789012345678901234";
    static char longer[257];
    const struct {
        struct postbag_request r;
        const char *says;
    } all[] = {{{.id = "a", .id_len = 1}, "consumer"},
        {{.consumer = "", .id = "a", .id_len = 1}, "consumer"},
        {{.consumer = long_text, .id = "a", .id_len = 1}, "consumer"},
        {{.consumer = "\xff", .id = "a", .id_len = 1}, "consumer"},
        {{.consumer = "c", .source = longer, .id = "a", .id_len = 1}, "source"},
        {{.consumer = "c", .id_len = 1}, "id"},
        {{.consumer = "c", .id = "a"}, "id"},
        {{.consumer = "c", .id = "a", .id_len = 1, .content_len = 1},
            "content"}};

    memset(longer, 'x', 256);
    assert_ok(postbag_begin(d->w));
    d->claim.struct_size = sizeof(d->claim);
    for (size_t i = 0; i < COUNT(all); i++) {
        struct postbag_request r = all[i].r;

        r.struct_size = sizeof(r);
        assert_int_equal(
            postbag_inbox_claim(d->w, &r, &d->claim), POSTBAG_EINVAL);
        assert_has(postbag_writer_fault(d->w)->text, all[i].says);
    }
    postbag_rollback(d->w);
}

CASE(test_claim_refuses_null_arguments_and_a_wrong_struct_size)
{
    struct postbag_request r = {.consumer = "c", .id = "a", .id_len = 1};

    assert_ok(postbag_begin(d->w));
    d->claim.struct_size = sizeof(d->claim);
    assert_int_equal(
        postbag_inbox_claim(d->w, &r, &d->claim), POSTBAG_EVERSION);
    r.struct_size = sizeof(r);
    d->claim.struct_size = 0;
    assert_int_equal(
        postbag_inbox_claim(d->w, &r, &d->claim), POSTBAG_EVERSION);
    assert_int_equal(postbag_inbox_claim(NULL, &r, &d->claim), POSTBAG_EINVAL);
    assert_int_equal(postbag_inbox_claim(d->w, NULL, NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag_inbox_claim(d->w, &r, NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag_inbox_finish(NULL, 1, NULL, 0), POSTBAG_EINVAL);
    postbag_rollback(d->w);
}

CASE(test_finishing_a_request_fails_if_its_result_is_too_long)
{
    static const char longest[POSTBAG_RESULT_MAX + 1];

    assert_ok(postbag_begin(d->w));
    assert_ok(claim_request(d, "a", ""));
    assert_int_equal(
        postbag_inbox_finish(d->w, d->claim.arrival, longest, sizeof(longest)),
        POSTBAG_ETOOBIG);
    assert_int_equal(
        postbag_inbox_finish(d->w, d->claim.arrival, NULL, 1), POSTBAG_EINVAL);
    assert_ok(postbag_inbox_finish(
        d->w, d->claim.arrival, longest, POSTBAG_RESULT_MAX));
    assert_ok(postbag_commit(d->w));
    (void)claim_and_commit(d, "a", "");
    assert_int_equal(d->claim.result_len, POSTBAG_RESULT_MAX);
}

/*
 * Two callers may both try to finish a request that a crash left unfinished. The
 * second must get an error, so that it does not commit a second effect.
 */
CASE(test_request_can_be_finished_only_once)
{
    (void)process_request(d, "a");
    assert_int_equal(postbag_inbox_finish(d->w, d->claim.arrival, "500", 3),
        POSTBAG_ENOTFOUND);
    assert_int_equal(postbag_inbox_finish(d->w, d->claim.arrival + 1, "", 0),
        POSTBAG_ENOTFOUND);
    assert_ok(postbag_commit(d->w));
    (void)claim_and_commit(d, "a", "open");
    expect_result(d, "201");
}

/* ---- crashes ----------------------------------------------------------- */

/* The point in serving a request at which the process exits. */
enum point { CLAIMED, ACTED, FINISHED, COMMITTED, COMMIT_UNKNOWN };

static void serve_until(struct claim_fixture *d, enum point end)
{
    claim_connect(d);
    /*
     * Commit once, so that the WAL's header is written and synced. Otherwise the
     * simulated failure would hit the sync of that header, not the sync of the
     * COMMIT under test.
     */
    sql_run(d->db, "PRAGMA synchronous=FULL; PRAGMA user_version=1");
    assert_ok(postbag_begin(d->w));
    assert_ok(claim_request(d, "a", "open"));
    if (end == CLAIMED)
        _exit(0);
    insert_effect(d, "a");
    if (end == ACTED)
        _exit(0);
    assert_ok(postbag_inbox_finish(d->w, d->claim.arrival, "201", 3));
    if (end == FINISHED)
        _exit(0);
    wal_syncs_fail = end == COMMIT_UNKNOWN;
    assert_int_equal(
        postbag_commit(d->w), end == COMMIT_UNKNOWN ? POSTBAG_EIO : POSTBAG_OK);
    _exit(0);
}

/*
 * Runs `serve` in a child process, which exits at the point `end`. Then reopens the
 * database in this process.
 */
static void crash(struct claim_fixture *d,
    void (*serve)(struct claim_fixture *, enum point), enum point end)
{
    int status;
    pid_t pid;

    claim_disconnect(d);
    pid = fork();
    assert_true(pid >= 0);
    if (pid == 0)
        serve(d, end);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(status, 0);
    claim_connect(d);
}

CASE(test_crash_before_the_commit_leaves_no_claim_and_no_effect)
{
    static const enum point all[] = {CLAIMED, ACTED, FINISHED};

    for (size_t i = 0; i < COUNT(all); i++) {
        crash(d, serve_until, all[i]);
        assert_int_equal(count_effects(d), 0);
        assert_int_equal(sql_get(d->db, "SELECT count(*) FROM inbox"), 0);
    }
    assert_int_equal(process_request(d, "a"), POSTBAG_CLAIM_NEW);
    assert_ok(postbag_commit(d->w));
    assert_int_equal(count_effects(d), 1);
}

CASE(test_request_is_done_after_a_crash_that_follows_the_commit)
{
    crash(d, serve_until, COMMITTED);
    assert_int_equal(process_request(d, "a"), POSTBAG_CLAIM_DONE);
    expect_result(d, "201");
    assert_ok(postbag_commit(d->w));
    assert_int_equal(count_effects(d), 1);
}

/*
 * Lets `serve` crash at the point `end`, and then serves the same request again.
 * Returns how often the request took effect.
 */
static int64_t effects_after(struct claim_fixture *d,
    void (*serve)(struct claim_fixture *, enum point), enum point end)
{
    sql_run(d->db, "DELETE FROM inbox; DELETE FROM effect");
    crash(d, serve, end);
    if (claim_and_commit(d, "a", "open") == POSTBAG_CLAIM_NEW)
        insert_effect(d, "a");
    return count_effects(d);
}

/*
 * Serves a request wrongly on purpose, to show that the test detects the mistake.
 * The claim and the effect are in separate transactions. The process exits after
 * only one of the two has committed.
 */
static void serve_marking_alone(struct claim_fixture *d, enum point end)
{
    claim_connect(d);
    if (end == ACTED) {
        insert_effect(d, "a");
        _exit(0);
    }
    assert_ok(postbag_begin(d->w));
    assert_ok(claim_request(d, "a", "open"));
    assert_ok(postbag_inbox_finish(d->w, d->claim.arrival, "201", 3));
    assert_ok(postbag_commit(d->w));
    _exit(0);
}

CASE(test_effect_can_be_lost_or_repeated_if_the_claim_commits_separately)
{
    for (enum point end = CLAIMED; end <= COMMITTED; end++)
        assert_int_equal(effects_after(d, serve_until, end), 1);
    assert_int_equal(effects_after(d, serve_marking_alone, CLAIMED), 0);
    assert_int_equal(effects_after(d, serve_marking_alone, ACTED), 2);
}

/*
 * Serves a request whose effect lies outside the database. The claim is committed
 * first, and a second transaction finishes it. The process exits before that second
 * transaction commits.
 */
static void claim_alone(struct claim_fixture *d, enum point end)
{
    claim_connect(d);
    assert_ok(postbag_begin(d->w));
    assert_ok(claim_request(d, "a", "open"));
    assert_ok(postbag_commit(d->w));
    if (end == COMMITTED)
        _exit(0);
    assert_ok(postbag_begin(d->w));
    assert_ok(postbag_inbox_finish(d->w, d->claim.arrival, "201", 3));
    _exit(0);
}

CASE(test_crash_between_claim_and_finish_leaves_the_request_in_progress)
{
    static const enum point all[] = {COMMITTED, FINISHED};

    for (size_t i = 0; i < COUNT(all); i++) {
        crash(d, claim_alone, all[i]);
        assert_int_equal(
            claim_and_commit(d, "a", "open"), POSTBAG_CLAIM_IN_PROGRESS);
        assert_null(d->claim.result);
        assert_int_equal(
            claim_and_commit(d, "a", "shut"), POSTBAG_CLAIM_CONFLICT);
    }
    (void)claim_and_commit(d, "a", "open");
    assert_ok(postbag_begin(d->w));
    assert_ok(postbag_inbox_finish(d->w, d->claim.arrival, "200", 3));
    assert_ok(postbag_commit(d->w));
    (void)claim_and_commit(d, "a", "open");
    expect_result(d, "200");
}

/* ---- a COMMIT whose outcome is unknown --------------------------------- */

/*
 * The COMMIT writes to the WAL, but its sync fails. The process keeps running, and
 * its next commit overwrites the failed one in the WAL. So the first claim is gone,
 * and the repeated request counts as new.
 */
CASE(test_repeated_request_counts_as_new_if_its_first_commit_failed_to_sync)
{
    sql_run(d->db, "PRAGMA synchronous=FULL");
    (void)process_request(d, "a");
    wal_syncs_fail = 1;
    assert_int_equal(postbag_commit(d->w), POSTBAG_EIO);
    wal_syncs_fail = 0;
    assert_int_equal(process_request(d, "a"), POSTBAG_CLAIM_NEW);
    assert_ok(postbag_commit(d->w));
    assert_int_equal(process_request(d, "a"), POSTBAG_CLAIM_DONE);
    assert_ok(postbag_commit(d->w));
    assert_int_equal(count_effects(d), 1);
}

/*
 * The COMMIT writes to the WAL, but its sync fails, and the process exits. SQLite's
 * recovery then finds the transaction in the WAL and keeps it.
 */
CASE(test_commit_whose_sync_failed_is_recovered_if_the_process_then_crashes)
{
    crash(d, serve_until, COMMIT_UNKNOWN);
    assert_int_equal(process_request(d, "a"), POSTBAG_CLAIM_DONE);
    expect_result(d, "201");
    assert_ok(postbag_commit(d->w));
    assert_int_equal(count_effects(d), 1);
}

/*
 * The COMMIT of a repeated claim syncs the WAL. This puts the stored result on disk
 * before the caller reports it, even if the commit that first stored the result was
 * not synced.
 */
CASE(test_commit_of_a_repeated_claim_syncs_the_wal)
{
    (void)process_request(d, "a");
    assert_ok(postbag_commit(d->w));
    sql_run(d->db, "PRAGMA synchronous=FULL");
    for (int i = 0; i < 3; i++) {
        wal_syncs = 0;
        (void)claim_and_commit(d, "a", "open");
        assert_int_equal(wal_syncs, 1);
    }
}

int main(void)
{
    wal_syncs_install();
    return run_cases();
}
