/* SPDX-License-Identifier: MIT */
/* Scenarios for the server's requests. A call that succeeds must give its whole
 * result, and a storage error must not become a refusal. */
#include "scenarios.h"

#include <string.h>

#include "fixture.h"
#include "postbag/inbox.h"

static const char event[] = "{\"specversion\":\"1.0\",\"data\":{}}";

static struct postbag_command request_on(const char *topic)
{
    return (struct postbag_command){
        .struct_size = sizeof(struct postbag_command),
        .consumer = "postbag",
        .topic = topic,
        .payload = event,
        .payload_len = strlen(event)};
}

static int act_arguments(struct torture *t)
{
    const struct postbag_command cmd = request_on("cmd");
    const char *json = NOTE(t, postbag_arguments, t->w, &cmd);

    EXPECT(t, json == NULL || strcmp(json, "{}") == 0, "it gives %s", json);
    return json != NULL ? POSTBAG_OK : postbag_writer_fault(t->w)->code;
}

const struct scenario scenario_arguments = {.name = "arguments",
    .base = TESTDB_POPULATED,
    .set_up = fixture_writer,
    .act = act_arguments};

static int ask(struct torture *t, const char *topic, const char *expected)
{
    static char reply[POSTBAG_ANSWER_SIZE];
    const struct postbag_command cmd = request_on(topic);
    int err = CALL(t, postbag_admin_answer, t->a, NULL, &cmd, reply);

    EXPECT(t, err != POSTBAG_OK || strstr(reply, expected) != NULL,
        "the reply is %.200s", reply);
    return err;
}

static int act_inspect(struct torture *t)
{
    return ask(t, "do/inspect", "\"dead\":[{\"id\"");
}

const struct scenario scenario_inspect = {.name = "inspect",
    .base = TESTDB_POPULATED,
    .set_up = fixture_admin,
    .act = act_inspect};

/* A relay's first step turns receipts on, and counts the delivered messages as
 * confirmed. */
static void set_up_receipts(struct torture *t)
{
    fixture_transports(t, 0);
    t->config.receipt_topic = "r";
    t->config.keep_rows = 100;
    t->config.start_jitter_ms = 600000;
    fixture_engine(t);
    EXPECT(t, fixture_run_ms(t, 1) == POSTBAG_OK, "the relay: %s", t->log);
    fixture_close(t);
    fixture_admin(t);
}

static int act_resend(struct torture *t)
{
    return ask(t, "do/resend", "\"purged\"");
}

static void check_resend(struct torture *t, int err)
{
    EXPECT(t,
        err != POSTBAG_OK ||
            fixture_get(t, "SELECT max(confirmed) < (SELECT min(seq) FROM"
                           " outbox) FROM outbox_receipt") == 1,
        "a kept message is still confirmed");
}

const struct scenario scenario_resend = {.name = "resend",
    .base = TESTDB_POPULATED,
    .set_up = set_up_receipts,
    .act = act_resend,
    .check = check_resend};
