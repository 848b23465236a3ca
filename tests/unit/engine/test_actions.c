/* SPDX-License-Identifier: MIT */
/* Tests actions, and what slow parts share with them, by what moves and by what the sender
 * is told.  The transport, the clock and the hardware are mocks.  A kill is simulated by
 * going back to a copy of the database from the middle of an attempt. */
#include "command_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "postbag/admin.h"
#include "postbag/inbox.h"

#define CASE(name) CASE_OF(begin, end, struct engine_fixture *d, name)
#define BEGUN "failed: its work had begun"

static struct {
    enum postbag_outcome run, record, recover;
    int runs, records, recoveries;
    void (*meanwhile)(
        struct engine_fixture *d); /* called once, in an attempt */
} mock;
static sqlite3 *copy;
static struct postbag_admin *admin;
/* What the program registers beside the consumer "commands". */
static struct postbag_action action;
static postbag_handler second;
static const struct postbag_consumer_options *slow_options;

static enum postbag_outcome end_as(
    const struct postbag_command *cmd, enum postbag_outcome is, void *ctx)
{
    void (*meanwhile)(struct engine_fixture *) = mock.meanwhile;

    mock.meanwhile = NULL;
    if (meanwhile != NULL)
        meanwhile(ctx);
    return is == POSTBAG_REJECT ? postbag_reject(cmd, "no") : is;
}

static enum postbag_outcome slow(void *ctx, const struct postbag_command *cmd)
{
    mock.runs++;
    return end_as(cmd, mock.run, ctx);
}

static enum postbag_outcome run(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    assert_true(sqlite3_get_autocommit(postbag_writer_db(w)));
    assert_ok(postbag_end(
        w, postbag_begin(w) || postbag_put_text(w, "begun", cmd->name)));
    return slow(ctx, cmd);
}

static enum postbag_outcome record(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    mock.records++;
    if (mock.record != POSTBAG_DONE)
        return end_as(cmd, mock.record, ctx);
    return postbag_put_text(w, "booked", "") ? POSTBAG_RETRY
                                             : postbag_reply_text(w, cmd, "ok");
}

static enum postbag_outcome recover(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)w;
    mock.recoveries++;
    return end_as(cmd, mock.recover, ctx);
}

static enum postbag_outcome reject(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx, (void)w;
    return postbag_reject(cmd, "unknown");
}

static enum postbag_outcome accept_all(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    return postbag_reply_text(w, cmd, "seen");
}

static int begin(void **state)
{
    (void)set_up(state);
    struct engine_fixture *d = *state;

    memset(&mock, 0, sizeof(mock));
    mock.run = mock.record = mock.recover = POSTBAG_DONE;
    action = (struct postbag_action){
        .struct_size = sizeof(action), .run = run, .ctx = d};
    second = NULL;
    slow_options = NULL;
    d->c.reply_topics = "res";
    d->c.reply_dead = 1;
    d->c.keep_s = 3600; /* so that delivered replies can be read */
    assert_ok(sqlite3_open(":memory:", &copy));
    const struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = d->c.db_path,
        .writable = 1,
        .port = &d->sim.port};
    return postbag_admin_open(&admin, &c, NULL);
}

static int end(void **state)
{
    postbag_admin_close(admin);
    assert_ok(sqlite3_close(copy));
    return tear_down(state);
}

static void open_program(struct engine_fixture *d)
{
    if (d->p != NULL) {
        postbag_close(d->p);
        d->destroyed = 0;
        d->out = fake_transport_new();
        d->out->destroyed = &d->destroyed;
        d->out->auto_settle = 1;
        d->c.transport = &d->out->base;
    }
    open_logged(d);
    if (second != NULL)
        assert_ok(postbag_on(d->p, "second", "cmd/#", second, d));
    assert_ok(postbag_on(d->p, "commands", "cmd/#", reject, d));
    if (slow_options != NULL) {
        assert_ok(postbag_on_slow(d->p, "slow", "cmd/dose", slow, record, d));
        assert_ok(postbag_on_options(d->p, "slow", slow_options));
    } else if (action.run != NULL) {
        assert_ok(postbag_on_action(d->p, "dose", &action));
    }
}

static void start(struct engine_fixture *d)
{
    open_program(d);
    step_ms(d, 2000);
}

static void use_slow_part(uint32_t max_attempts)
{
    static struct postbag_consumer_options options;

    options = (struct postbag_consumer_options){
        .struct_size = sizeof(options), .max_attempts = max_attempts};
    slow_options = &options;
}

static void settle(struct engine_fixture *d)
{
    for (int i = 0; i < 3; i++) {
        work_all(d);
        step_ms(d, 500);
    }
}

static void send_dose(struct engine_fixture *d, const char *id, uint32_t ttl_s)
{
    const struct postbag_property all[] = {
        {"specversion", "1.0"}, {"id", id}, {"source", "postbag-backend"}};
    const struct postbag_frame f = {.topic = "cmd/dose",
        .payload = "{}",
        .payload_len = 2,
        .properties = all,
        .property_count = 3,
        .expiry_s = ttl_s,
        .response_topic = "res"};

    assert_ok(deliver_frame(d, &f));
}

/* Returns the distinct replies to a command, as payload, status and reason. */
static const char *told(struct engine_fixture *d, const char *id)
{
    return sql_text(d->t.app,
        "SELECT DISTINCT CAST(payload AS TEXT)"
        " || ifnull(headers ->> 'status', '')"
        " || ifnull(': ' || (headers ->> 'reason'), '') FROM outbox"
        " WHERE topic = 'res' AND headers ->> 'causationid' = '%s'",
        id);
}

static const char *serve(struct engine_fixture *d, const char *id)
{
    send_dose(d, id, 600);
    settle(d);
    return told(d, id);
}

static void transfer(sqlite3 *to, sqlite3 *from)
{
    sqlite3_backup *b = sqlite3_backup_init(to, "main", from, "main");

    assert_int_equal(sqlite3_backup_step(b, -1), SQLITE_DONE);
    assert_ok(sqlite3_backup_finish(b));
}

static void back_up(struct engine_fixture *d)
{
    transfer(copy, d->t.app);
}

/* Leaves the database as a kill at the last backup would have, with no program. */
static void kill_at_backup(struct engine_fixture *d)
{
    char witness[sizeof(d->t.path) + 16];

    postbag_close(d->p);
    d->p = NULL;
    d->destroyed = 0;
    d->out = fake_transport_new();
    d->out->destroyed = &d->destroyed;
    d->out->auto_settle = 1;
    d->c.transport = &d->out->base;
    transfer(d->t.app, copy);
    (void)snprintf(witness, sizeof(witness), "%s-witness", d->t.path);
    (void)unlink(witness);
}

static void interrupt(struct engine_fixture *d, const char *id)
{
    mock.meanwhile = back_up;
    (void)serve(d, id);
    kill_at_backup(d);
}

static struct postbag_database survey(void)
{
    struct postbag_database found = {.struct_size = sizeof(found)};

    assert_ok(postbag_admin_database(admin, &found));
    return found;
}

static int fail_on_finding(
    void *ctx, const char *check, const char *dest, const char *text)
{
    (void)ctx, (void)dest;
    fail_msg("%s: %s", check, text);
    return POSTBAG_OK;
}

static void expect_sound(void)
{
    const struct postbag_verify v = {
        .struct_size = sizeof(v), .finding = fail_on_finding};

    assert_ok(postbag_admin_verify(admin, &v));
}

/* ---- endings ---- */

CASE(test_ending_of_run_decides_the_reply)
{
    start(d);
    assert_string_equal(serve(d, "1"), "done");
    mock.run = POSTBAG_REJECT;
    assert_string_equal(serve(d, "2"), "rejected: no");
    mock.run = POSTBAG_RETRY;
    assert_string_equal(serve(d, "3"), BEGUN);
    step_ms(d, 400000);
    assert_string_equal(serve(d, "1"), "done");
    assert_string_equal(serve(d, "2"), "rejected: no");
    assert_string_equal(serve(d, "3"), BEGUN);
    assert_int_equal(mock.runs, 3);
    expect_sound();
}

CASE(test_record_replies_but_cannot_deny)
{
    action.record = record;
    start(d);
    assert_string_equal(serve(d, "1"), "ok");
    mock.record = POSTBAG_REJECT;
    assert_string_equal(serve(d, "2"), BEGUN "; no");
    mock.record = POSTBAG_RETRY;
    assert_string_equal(serve(d, "3"), BEGUN);
    assert_int_equal(mock.runs, 3);
    assert_int_equal(mock.records, 3);
}

static void fill_outbox(struct engine_fixture *d)
{
    sql_run(d->t.app, "CREATE TRIGGER mock_limit BEFORE INSERT ON outbox BEGIN"
                      " SELECT RAISE(ABORT, 'postbag: outbox is full: '); END");
}

CASE(test_full_outbox_repeats_only_record)
{
    int did;

    action.record = record;
    start(d);
    mock.meanwhile = fill_outbox;
    send_dose(d, "1", 600);
    while (mock.records < 3) {
        int err = postbag_work(d->p, &did);

        assert_true(err == POSTBAG_OK || err == POSTBAG_EFULL);
        step_ms(d, 1000);
    }
    sql_run(d->t.app, "DROP TRIGGER mock_limit");
    step_ms(d, 20000);
    settle(d);
    assert_string_equal(told(d, "1"), "ok");
    assert_int_equal(mock.runs, 1);
}

CASE(test_command_without_a_deadline_is_rejected)
{
    start(d);
    send_dose(d, "1", 0);
    settle(d);
    assert_string_equal(told(d, "1"), "rejected: an action needs a deadline");
    assert_int_equal(mock.runs, 0);
}

static struct engine_fixture *stalled;

static void stall_the_commit(void *ctx, const char *point)
{
    (void)ctx;
    if (strcmp(point, "action.counted") == 0)
        stalled->sim.mono_us += INT64_C(601) * 1000 * 1000;
}

CASE(test_deadline_that_passes_during_the_count_moves_nothing)
{
    stalled = d;
    d->sim.port.hook = stall_the_commit;
    start(d);
    assert_string_equal(serve(d, "1"), "expired");
    assert_int_equal(mock.runs, 0);
}

/* ---- kills ---- */

CASE(test_interrupted_action_is_unknown_also_after_its_deadline)
{
    start(d);
    interrupt(d, "1");
    expect_sound();
    d->sim.mono_us += INT64_C(700) * 1000 * 1000;
    assert_int_equal(survey().running_actions, 0);
    assert_true(survey().oldest_due_age_ms >= 700000);
    start(d);
    assert_string_equal(serve(d, "1"), BEGUN "; the action was interrupted");
    assert_int_equal(mock.runs, 1);
}

CASE(test_recover_ends_as_run_would_have)
{
    action.recover = recover;
    start(d);
    interrupt(d, "1");
    start(d);
    assert_string_equal(serve(d, "1"), "done");
    interrupt(d, "2");
    mock.recover = POSTBAG_REJECT;
    start(d);
    assert_string_equal(serve(d, "2"), "rejected: no");
    assert_int_equal(mock.runs, 2);
    assert_int_equal(mock.recoveries, 2);
}

CASE(test_recover_gets_three_tries)
{
    action.recover = recover;
    for (int i = 0; i < 4; i++) {
        start(d);
        interrupt(d, "1");
    }
    start(d);
    assert_string_equal(serve(d, "1"), BEGUN "; the action was interrupted");
    assert_int_equal(mock.runs, 1);
    assert_int_equal(mock.recoveries, 3);
}

/* Claims the commands, which then wait for the action. */
static void claim_all(struct engine_fixture *d)
{
    sql_run(d->t.app, "UPDATE inbox_action SET checked_version = 1");
    work_all(d);
    assert_int_equal(
        sql_get(d->t.app, "SELECT count(*) FROM inbox WHERE state = 'due'"), 0);
}

CASE(test_reboot_ends_a_waiting_command_whatever_the_clock_says)
{
    start(d);
    send_dose(d, "1", 600);
    claim_all(d);
    d->sim.boot++;
    d->sim.wall_ms += 20000;
    d->sim.mono_us = 5000000;
    start(d);
    settle(d);
    assert_string_equal(told(d, "1"), "expired");
    assert_int_equal(mock.runs, 0);
}

CASE(test_removed_action_leaves_no_command_behind)
{
    start(d);
    send_dose(d, "1", 600);
    send_dose(d, "2", 600);
    claim_all(d);
    interrupt(d, "1");
    action.run = NULL;
    start(d);
    settle(d);
    assert_string_equal(told(d, "1"), BEGUN "; the action was interrupted");
    assert_string_equal(told(d, "2"), "rejected: unknown");
    expect_sound();
}

/* ---- a long action ---- */

static void watch_long_run(struct engine_fixture *d)
{
    step_ms(d, 29000);
    assert_string_equal(told(d, "2"), "");
    assert_true(survey().oldest_due_age_ms >= 29000);
    step_ms(d, 2000);
    assert_string_equal(told(d, "2"), "expired");
    step_ms(d, 4000000);
    const struct postbag_database found = survey();
    assert_int_equal(found.running_actions, 1);
    assert_string_equal(found.longest_action, "dose");
    assert_true(found.longest_action_ms >= 4031000);
    assert_int_equal(found.oldest_due_age_ms, 0);
    expect_sound();
}

CASE(test_long_action_is_healthy_and_delays_no_expiry)
{
    start(d);
    send_dose(d, "1", 600);
    send_dose(d, "2", 30);
    claim_all(d);
    mock.meanwhile = watch_long_run;
    settle(d);
    assert_null(mock.meanwhile);
    assert_string_equal(told(d, "1"), "done");
    assert_int_equal(survey().running_actions, 0);
}

static int64_t count_alarming(void)
{
    const struct postbag_database found = survey();

    return found.inbox_dead - found.inbox_answered;
}

static void take_a_minute(struct engine_fixture *d)
{
    d->sim.wall_ms += 60000;
    step_ms(d, 60000);
    assert_int_equal(count_alarming(), 0);
}

static void send_three_doses(struct engine_fixture *d, char first_id)
{
    for (char id[] = {first_id, '\0'}; id[0] < first_id + 3; id[0]++)
        send_dose(d, id, 30);
}

/* Only the last three commands expire while nothing is at work. */
static void expect_alarm_only_if_idle(struct engine_fixture *d)
{
    mock.meanwhile = take_a_minute;
    settle(d);
    assert_string_equal(told(d, "4"), "expired");
    assert_int_equal(count_alarming(), 0);
    send_three_doses(d, '5');
    d->sim.wall_ms += 60000;
    step_ms(d, 60000);
    settle(d);
    assert_string_equal(told(d, "7"), "expired");
    assert_true(count_alarming() >= 3);
}

CASE(test_commands_that_expire_behind_a_busy_action_raise_no_alarm)
{
    start(d);
    send_dose(d, "1", 600);
    send_three_doses(d, '2');
    claim_all(d);
    expect_alarm_only_if_idle(d);
}

CASE(test_commands_that_expire_behind_a_busy_slow_part_raise_no_alarm)
{
    static const struct postbag_consumer_options yielding = {
        .struct_size = sizeof(yielding), .yield_to_narrower = 1};

    use_slow_part(1);
    open_program(d);
    assert_ok(postbag_on_options(d->p, "commands", &yielding));
    step_ms(d, 2000);
    send_dose(d, "1", 600);
    send_three_doses(d, '2');
    expect_alarm_only_if_idle(d);
}

/* ---- other consumers and programs ---- */

CASE(test_only_the_action_answers)
{
    const postbag_handler others[] = {reject, accept_all};

    mock.run = POSTBAG_RETRY;
    for (int i = 0; i < 2; i++) {
        const char id[] = {(char)('1' + i), '\0'};

        second = others[i];
        start(d);
        assert_string_equal(serve(d, id), BEGUN);
        assert_string_equal(serve(d, id), BEGUN);
    }
    assert_int_equal(mock.runs, 2);
}

static enum postbag_outcome succeed(
    void *ctx, const struct postbag_command *cmd)
{
    (void)ctx, (void)cmd;
    return POSTBAG_DONE;
}

CASE(test_rejection_of_an_action_does_not_yield_to_a_slow_part)
{
    const struct postbag_consumer_options once = {
        .struct_size = sizeof(once), .max_attempts = 1};

    mock.run = POSTBAG_REJECT;
    open_program(d);
    assert_ok(postbag_on_slow(d->p, "slow", "cmd/#", succeed, accept_all, d));
    assert_ok(postbag_on_options(d->p, "slow", &once));
    step_ms(d, 2000);
    assert_string_equal(serve(d, "1"), "rejected: no");
    assert_string_equal(serve(d, "1"), "rejected: no");
}

/* Whatever handles the copy later then cannot answer for the action. */
CASE(test_unhandled_copy_of_a_begun_command_has_nowhere_to_reply)
{
    open_program(d);
    assert_ok(postbag_on(d->p, "pulled", "cmd/#", NULL, NULL));
    step_ms(d, 2000);
    interrupt(d, "1");
    assert_string_equal(
        inbox(d, "consumer || ifnull('>' || response_topic, '')"),
        "commands>res pulled");
}

CASE(test_command_that_was_denied_before_the_registration_does_not_run)
{
    second = reject;
    open_logged(d);
    assert_ok(postbag_on(d->p, "second", "cmd/#", second, d));
    assert_ok(postbag_on(d->p, "commands", "cmd/#", NULL, NULL));
    step_ms(d, 2000);
    assert_string_equal(serve(d, "1"), "rejected: unknown");
    start(d);
    settle(d);
    assert_string_equal(inbox(d, "state"), "dead dead");
    assert_int_equal(mock.runs, 0);
}

/* A process does not see its own locks, so a child looks. */
static void expect_locked_for_other_processes(struct engine_fixture *d)
{
    char path[sizeof(d->t.path) + 16];
    int status = -1;

    (void)snprintf(path, sizeof(path), "%s-actions", d->t.path);
    pid_t child = fork();
    if (child == 0) {
        struct flock lock = {.l_type = F_RDLCK, .l_whence = SEEK_SET};

        _exit(fcntl(open(path, O_RDONLY | O_CLOEXEC), F_GETLK, &lock) != 0 ||
              lock.l_type != F_WRLCK);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

CASE(test_action_that_a_narrower_consumer_hides_is_reported_once)
{
    const struct postbag_consumer_options yields = {
        .struct_size = sizeof(yields), .yield_to_narrower = 1};

    open_program(d);
    assert_ok(postbag_on_options(d->p, "commands", &yields));
    assert_ok(postbag_on(d->p, "audit", "cmd/dose", accept_all, d));
    assert_ok(postbag_on_action(d->p, "other", &action));
    step_ms(d, 2000);
    sql_run(d->t.app, "CREATE TABLE later(x)");
    step_ms(d, 2000);
    assert_int_equal(times_logged("gets no commands"), 1);
    assert_int_equal(times_logged("action dose gets no commands"), 1);
}

CASE(test_second_copy_and_bad_registrations_are_refused)
{
    struct postbag_config c = d->c;
    struct postbag *other;
    unsigned destroyed = 0;
    struct fake_transport *t = fake_transport_new();

    d->sim.port.inherit_access = postbag_linux_port()->inherit_access;
    open_program(d);
    expect_locked_for_other_processes(d);
    assert_int_equal(postbag_on_action(d->p, "dose", &action), POSTBAG_EINVAL);
    assert_int_equal(postbag_on_action(d->p, "a/#", &action), POSTBAG_EINVAL);
    assert_int_equal(postbag_on_action(d->p, "", &action), POSTBAG_EINVAL);
    t->destroyed = &destroyed;
    c.transport = &t->base;
    assert_ok(postbag_open(&other, &c, NULL));
    assert_int_equal(postbag_on_action(other, "b", &action), POSTBAG_EBUSY);
    postbag_close(other);
    expect_locked_for_other_processes(d);
    step_ms(d, 10);
    assert_int_equal(postbag_on_action(d->p, "b", &action), POSTBAG_ESTATE);
}

/* ---- restores and repairs ---- */

/* The workers run before the relay has seen the restored file. */
static void expect_no_repeat_after_restore(struct engine_fixture *d)
{
    start(d);
    send_dose(d, "1", 600);
    back_up(d);
    settle(d);
    transfer(d->t.app, copy);
    work_all(d);
    step_ms(d, 10000);
    settle(d);
    assert_int_equal(mock.runs, 1);
    assert_string_equal(told(d, "1"), BEGUN "; the database was restored");
    assert_string_equal(serve(d, "2"), slow_options ? "ok" : "done");
}

CASE(test_restore_repeats_no_action)
{
    expect_no_repeat_after_restore(d);
}

CASE(test_restore_that_the_relay_has_not_seen_yet_denies_no_action)
{
    start(d);
    for (int is_claimed = 0; is_claimed < 2; is_claimed++) {
        const char *id = is_claimed ? "claimed" : "due";

        send_dose(d, id, 600);
        if (is_claimed)
            claim_all(d);
        back_up(d);
        settle(d);
        step_ms(d, 700000);
        transfer(d->t.app, copy);
        work_all(d);
        step_ms(d, 10000);
        assert_int_equal(mock.runs, 1 + is_claimed);
        assert_string_equal(told(d, id), "expired: its work had begun");
    }
}

CASE(test_restore_repeats_no_slow_part_with_one_attempt)
{
    use_slow_part(1);
    expect_no_repeat_after_restore(d);
}

CASE(test_restore_while_stopped_repeats_no_slow_part_with_one_attempt)
{
    use_slow_part(1);
    start(d);
    send_dose(d, "1", 600);
    back_up(d);
    settle(d);
    assert_ok(postbag_stop(d->p, 0));
    transfer(d->t.app, copy);
    start(d);
    settle(d);
    assert_int_equal(mock.runs, 1);
    assert_string_equal(told(d, "1"),
        "rejected: its work had begun; unknown " BEGUN
        "; the database was restored");
}

/* A killed relay writes no last witness, so the one from before the stop is put back. */
CASE(test_restore_after_a_kill_repeats_no_action)
{
    char witness[sizeof(d->t.path) + 16];
    char saved[sizeof(d->t.path) + 16];

    (void)snprintf(witness, sizeof(witness), "%s-witness", d->t.path);
    (void)snprintf(saved, sizeof(saved), "%s-saved", d->t.path);
    start(d);
    send_dose(d, "1", 600);
    back_up(d);
    settle(d);
    assert_ok(rename(witness, saved));
    kill_at_backup(d);
    assert_ok(rename(saved, witness));
    start(d);
    settle(d);
    assert_int_equal(mock.runs, 1);
    assert_string_equal(told(d, "1"), BEGUN "; the database was restored");
}

static enum postbag_outcome run_without_a_message(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)w;
    return slow(ctx, cmd);
}

static void restore_and_note(struct engine_fixture *d)
{
    step_ms(d, 2000);
    transfer(d->t.app, copy);
    step_ms(d, 5000);
    assert_int_equal(sql_get(d->t.app, "SELECT count(*) FROM outbox_meta"
                                       " WHERE key = 'inbox_restored'"),
        1);
}

CASE(test_restore_is_noticed_although_no_command_has_ended)
{
    action.run = run_without_a_message;
    start(d);
    send_dose(d, "1", 600);
    back_up(d);
    mock.meanwhile = restore_and_note;
    settle(d);
    assert_int_equal(mock.runs, 1);
    assert_string_equal(told(d, "1"), "done");
}

CASE(test_discarded_action_is_not_denied)
{
    const struct postbag_inbox_choice first = {
        .struct_size = sizeof(first), .arrival = 1};

    start(d);
    interrupt(d, "1");
    assert_ok(postbag_admin_inbox_discard(admin, &first, NULL));
    start(d);
    assert_string_equal(serve(d, "1"), BEGUN);
    mock.run = POSTBAG_RETRY;
    assert_string_equal(serve(d, "2"), BEGUN);
    assert_ok(postbag_admin_inbox_discard(admin, NULL, NULL));
    assert_string_equal(serve(d, "2"), BEGUN);
    assert_int_equal(mock.runs, 2);
    expect_sound();
}

/* `arrival` is the row of the action or slow part. */
static void expect_no_requeue(struct engine_fixture *d, int64_t arrival)
{
    const struct postbag_inbox_choice named = {
        .struct_size = sizeof(named), .arrival = arrival};
    int64_t count = -1;

    mock.run = POSTBAG_RETRY;
    start(d);
    assert_string_equal(serve(d, "1"), BEGUN);
    assert_ok(postbag_admin_inbox_requeue(admin, NULL, &count));
    assert_int_equal(count, arrival - 1);
    settle(d);
    assert_int_equal(mock.runs, 1);
    assert_int_equal(
        postbag_admin_inbox_requeue(admin, &named, &count), POSTBAG_ENOTFOUND);
    settle(d);
    assert_int_equal(mock.runs, 1);
}

CASE(test_requeue_leaves_actions_out)
{
    expect_no_requeue(d, 1);
}

CASE(test_requeue_leaves_slow_parts_with_one_attempt_out)
{
    use_slow_part(1);
    expect_no_requeue(d, 2);
}

/* ---- a lack of descriptors ---- */

static int mock_boot_id(void *ctx, uint8_t out[16])
{
    (void)ctx;
    memset(out, 0, 16);
    errno = EMFILE;
    return POSTBAG_EIO;
}

static int mock_wake_new(void *ctx, struct postbag_wake **out)
{
    (void)ctx, (void)out;
    errno = EMFILE;
    return POSTBAG_EIO;
}

static void expect_reason_for_failed_start(struct engine_fixture *d)
{
    int64_t next_us;

    assert_int_equal(postbag_step(d->p, &next_us), POSTBAG_EIO);
    assert_int_equal(times_logged(strerror(EMFILE)), 1);
}

CASE(test_unreadable_boot_id_is_reported_with_the_systems_reason)
{
    open_program(d);
    d->sim.port.boot_id = mock_boot_id;
    expect_reason_for_failed_start(d);
}

CASE(test_failed_wake_new_is_reported_with_the_systems_reason)
{
    open_program(d);
    d->sim.port.wake_new = mock_wake_new;
    expect_reason_for_failed_start(d);
}

/* ---- slow parts without options ---- */

CASE(test_slow_part_outranks_a_rejection)
{
    use_slow_part(0);
    start(d);
    assert_string_equal(serve(d, "1"), "ok");
}

CASE(test_interrupted_slow_part_is_not_denied_after_its_deadline)
{
    use_slow_part(0);
    start(d);
    (void)serve(d, "1");
    interrupt(d, "2");
    d->sim.mono_us += INT64_C(700) * 1000 * 1000;
    start(d);
    settle(d);
    assert_string_equal(told(d, "2"),
        "expired: its work had begun; the process ended while the handler ran");
}

CASE(test_slow_part_that_met_a_full_outbox_is_not_denied)
{
    use_slow_part(0);
    start(d);
    mock.meanwhile = fill_outbox;
    send_dose(d, "1", 600);
    work_all(d);
    sql_run(d->t.app, "DROP TRIGGER mock_limit");
    step_ms(d, 700000);
    settle(d);
    assert_int_equal(mock.runs, 1);
    assert_string_equal(told(d, "1"), "expired: its work had begun");
}

/* ---- order ---- */

static enum postbag_outcome note_arrival(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    struct engine_fixture *d = ctx;

    (void)w;
    assert_int_equal(cmd->arrival, ++d->handled);
    return POSTBAG_DONE;
}

CASE(test_handlers_of_several_consumers_run_in_the_order_of_arrival)
{
    open_logged(d);
    assert_ok(postbag_on(d->p, "a", "cmd/a", note_arrival, d));
    assert_ok(postbag_on(d->p, "b", "cmd/b", note_arrival, d));
    step_ms(d, 2000);
    for (int i = 0; i < 9; i++) {
        const char id[] = {(char)('1' + i), '\0'};

        assert_ok(deliver_as(d, i % 4 == 3 ? "cmd/a" : "cmd/b", id));
    }
    work_all(d);
    assert_int_equal(d->handled, 9);
}

int main(void)
{
    return run_cases();
}
