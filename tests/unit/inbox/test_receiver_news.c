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

#define DEAD "a command of consumer b is dead on arrival: "
#define NO_ID \
    DEAD "no id; send an id where option identity looks, or set" \
         " no_identity = unprotected; it came on "
#define MORE "further commands stored as dead (see postbag inbox ls): "

/*
 * Each cause is explained once a minute, and further dead commands are counted.
 * Closing the receiver logs those that have not been reported yet.
 */
PLAIN_CASE(test_receiver_logs_dead_commands_once_a_minute)
{
    enum { MINUTE_US = 60 * 1000 * 1000 };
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
    assert_true(postbag__receiver_log(w->receiver, 200) == 'b' + MINUTE_US);
    assert_true(
        postbag__receiver_log(w->receiver, 'b' + MINUTE_US) == INT64_MAX);
    assert_ok(world_deliver_on(w, "cmd/x", "1", NULL, "open"));
    assert_ok(world_deliver_on(w, "cmd/x", "1", NULL, "close"));
    f.payload = "x";
    f.topic = "cmd/" POSTBAG_ENCODED_NUL;
    assert_ok(postbag__receiver_accept(w->receiver, 1, &f));
    world_pass_ms(w, MINUTE_US / 1000);
    f.topic = "cmd/y\n";
    assert_ok(postbag__receiver_accept(w->receiver, 1, &f));
    f.topic = "cmd/z";
    assert_ok(postbag__receiver_accept(w->receiver, 1, &f));
    postbag__receiver_close(w->receiver);
    w->receiver = NULL;
    assert_string_equal(lines, NO_ID
        "cmd/x\n" MORE "1\n" MORE "5\n" DEAD
        "its id came before with other content; id from user property id;"
        " see option identity; it came on cmd/x\n" DEAD
        "the topic or a property contains a NUL character; fix the sender;"
        " it came on cmd/??\n" NO_ID "cmd/y?\n" MORE "1\n");
    world_free(w);
}

int main(void)
{
    return run_cases();
}
