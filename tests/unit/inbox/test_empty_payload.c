/* SPDX-License-Identifier: MIT */
/* Tests that C never gets a null pointer for a command's empty payload. */
#include "inbox_script.h"
#include "postbag/admin.h"
#include "postbag/inbox.h"

#define CASE(name) CASE_OF(set_up_empty, tear_down, struct inbox_world *w, name)

static int set_up_empty(void **state)
{
    return set_up(state) || world_deliver_on(*state, "cmd/a", "1", NULL, "");
}

static enum postbag_outcome check(void *ctx, const struct postbag_command *cmd)
{
    (void)ctx;
    return cmd->payload != NULL && cmd->payload_len == 0 ? POSTBAG_DONE
                                                         : POSTBAG_REJECT;
}

static enum postbag_outcome check_in_handler(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)w;
    return check(ctx, cmd);
}

CASE(test_slow_part_and_handler_get_an_empty_payload)
{
    w->consumers.list[0].slow = check;
    w->consumers.list[0].handler = check_in_handler;
    world_restart(w);
    assert_int_equal(world_run_one(w), 1);
    assert_int_equal(in_state(w, "done"), 1);
}

CASE(test_pulled_command_has_an_empty_payload)
{
    struct postbag_command cmd = {.struct_size = sizeof(cmd)};
    struct postbag_writer *writer;
    struct postbag_fault why;

    assert_ok(
        postbag__writer_open(&writer, w->t.db.handle, &w->port, NULL, &why));
    assert_ok(postbag_inbox_next(writer, "a", &cmd));
    assert_int_equal(check(NULL, &cmd), POSTBAG_DONE);
    postbag_writer_close(writer);
}

static int note_payload(void *ctx, const struct postbag_inbox_detail *command)
{
    *(int *)ctx = command->payload != NULL;
    return 0;
}

CASE(test_shown_payload_is_null_only_if_it_is_no_longer_stored)
{
    const struct postbag_admin_config config = {
        .struct_size = sizeof(config), .db_path = w->t.path, .port = &w->port};
    struct postbag_admin *a;
    int has_payload;

    assert_ok(postbag_admin_open(&a, &config, NULL));
    assert_ok(
        postbag_admin_inbox_show(a, 1, NULL, 0, note_payload, &has_payload));
    assert_true(has_payload);
    assert_int_equal(world_run_one(w), 1);
    assert_ok(
        postbag_admin_inbox_show(a, 1, NULL, 0, note_payload, &has_payload));
    assert_false(has_payload);
    postbag_admin_close(a);
}

int main(void)
{
    return run_cases();
}
