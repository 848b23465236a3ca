/* SPDX-License-Identifier: MIT */
/* Tests what the receiver logs about the commands that it stores as dead. */
#include "inbox_world.h"

static enum postbag_outcome never(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx;
    (void)cmd;
    (void)w;
    fail_msg("the receiver ran a handler, but only a worker may");
    return POSTBAG_RETRY;
}

static void keep_lines(void *ctx, const struct postbag_log_line *line)
{
    char *lines = ctx;

    (void)strcat(lines, line->text);
    (void)strcat(lines, "\n");
}

/*
 * Each log line gives the number of dead commands since the previous line. Closing
 * the receiver logs those that have not been reported yet.
 */
PLAIN_CASE(test_receiver_logs_dead_commands_once_a_minute)
{
    enum { MINUTE_US = 60 * 1000 * 1000 };
    static const char dead[] =
        "commands stored as dead, since they cannot be handled (no id where"
        " option identity looks, too large, or version refused): ";
    char expected[400];
    char lines[1000] = "";
    struct postbag_frame f = {.topic = "cmd/x", .payload_len = 1};
    struct inbox_world *w = world_new();

    world_add(w, "b", "cmd/+", never, NULL);
    w->log = (struct log){.write = keep_lines, .ctx = lines};
    world_open_receiver(w, 100);
    assert_true(postbag__receiver_log(w->receiver, 5) == INT64_MAX);
    for (char i = 'a'; i < 'h'; i++) {
        f.payload = &i;
        assert_ok(postbag__receiver_accept(w->receiver, 1, &f));
        if (i < 'f')
            (void)postbag__receiver_log(w->receiver, i);
    }
    assert_true(postbag__receiver_log(w->receiver, 200) == 'a' + MINUTE_US);
    assert_true(
        postbag__receiver_log(w->receiver, 'a' + MINUTE_US) == INT64_MAX);
    assert_ok(world_deliver_on(w, "cmd/x", "1", NULL, "open"));
    assert_ok(world_deliver_on(w, "cmd/x", "1", NULL, "close"));
    postbag__receiver_close(w->receiver);
    w->receiver = NULL;
    (void)snprintf(expected, sizeof(expected),
        "%s1\n%s6\ncommands stored as dead, since they arrived under the same"
        " id with other content: 1 (last id from user property id; see option"
        " identity)\n",
        dead, dead);
    assert_string_equal(lines, expected);
    world_free(w);
}

int main(void)
{
    return run_cases();
}
