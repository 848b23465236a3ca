/* SPDX-License-Identifier: MIT */
/*
 * SQL statements fail at random while commands are received and handled, and later
 * they work again. Refused commands are redelivered, as by a broker. In the end
 * each command has had exactly one effect, or is dead.
 */
#include "failing_sql.h"
#include "inbox_world.h"
#include "outbox/writer.h"

enum { COMMANDS = 24, ROUNDS = 60 };

static enum postbag_outcome add_effect(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const struct postbag_message reply = {
        .struct_size = sizeof(reply), .payload = "yes", .payload_len = 3};
    char sql[128];

    (void)ctx;
    (void)snprintf(sql, sizeof(sql), "INSERT INTO effects VALUES ('%.*s')",
        (int)cmd->id_len, (const char *)cmd->id);
    if (postbag__exec(&w->db, sql) != POSTBAG_OK)
        return POSTBAG_RETRY;
    if (cmd->response_topic != NULL &&
        postbag_reply(w, cmd, &reply, NULL) != POSTBAG_OK)
        return POSTBAG_RETRY;
    return POSTBAG_DONE;
}

static int deliver(struct inbox_world *w, int number)
{
    char id[12];
    char key[12];
    const struct postbag_property p[] = {{"id", id}, {"partitionkey", key}};
    const struct postbag_frame f = {.topic = "cmd/a",
        .payload = "go",
        .payload_len = 2,
        .response_topic = number % 3 == 0 ? "re/1" : NULL,
        .properties = p,
        .property_count = 2};

    (void)snprintf(id, sizeof(id), "%d", number);
    (void)snprintf(key, sizeof(key), "k%d", number % 4);
    /*
     * Simulate a new connection. Once the receiver has refused a command, it
     * refuses all later commands of the same connection.
     */
    w->generation++;
    return postbag__receiver_accept(w->receiver, w->generation, &f);
}

/*
 * Delivers the commands that are not yet acknowledged, and repeats some
 * acknowledged ones at random. While SQL calls can fail, it also skips commands at
 * random.
 */
static void deliver_some(struct inbox_world *w, char acked[COMMANDS])
{
    for (int i = 0; i < COMMANDS; i++) {
        if (one_in != 0 && random_below(3) == 0)
            continue;
        if (!acked[i] || random_below(5) == 0) {
            int err = deliver(w, i);

            assert_true(err == POSTBAG_OK || one_in != 0);
            acked[i] |= err == POSTBAG_OK;
        }
    }
}

static void handle_some(struct inbox_world *w)
{
    for (int i = 0; i < ROUNDS; i++) {
        int64_t next_us = 0;
        int did = 0;
        int err = postbag__worker_run_one(w->worker, &did, &next_us);

        assert_true(err == POSTBAG_OK || one_in != 0);
        world_pass_ms(w, err == POSTBAG_OK && did ? 1 : 2000);
    }
}

static void run_seed(uint64_t seed)
{
    char acked[COMMANDS] = {0};
    struct inbox_world *w = world_new();

    seed_rng(seed);
    temp_db_run(&w->t, "CREATE TABLE effects(id TEXT)");
    world_add(w, "c", "cmd/#", add_effect, NULL);
    world_open_receiver(w, 100);
    world_open_worker(w, "re/#");
    one_in = 10 + random_below(120);
    for (int i = 0; i < 6; i++) {
        deliver_some(w, acked);
        handle_some(w);
    }
    one_in = 0;
    deliver_some(w, acked);
    for (int i = 0; i < 20; i++)
        handle_some(w);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT count(*) FROM inbox"), COMMANDS);
    assert_int_equal(temp_db_get(&w->t, "SELECT count(DISTINCT id) + (SELECT"
                                        " count(*) FROM inbox WHERE state ="
                                        " 'dead') FROM effects"),
        COMMANDS);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT count(*) - count(DISTINCT id) FROM effects"),
        0);
    assert_int_equal(
        temp_db_get(&w->t, "SELECT count(*) FROM inbox WHERE state = 'done'"),
        temp_db_get(&w->t, "SELECT count(*) FROM effects"));
    world_free(w);
}

PLAIN_CASE(test_each_command_has_one_effect_or_is_dead_despite_sql_failures)
{
    run_seeds("F16_statements_inbox", 15, run_seed);
}

int main(void)
{
    return run_cases();
}
