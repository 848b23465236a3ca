/* SPDX-License-Identifier: MIT */
/* Scenarios for functions that need no database: texts, ids, and the creation
 * of the Paho transport. */
#include "scenarios.h"

#include <string.h>

#include "fixture.h"
#include "postbag/admin.h"
#include "postbag/linux.h"
#include "postbag/transport.h"
#ifdef TORTURE_PAHO
#include "postbag/paho.h"
#endif

static int count_statement(void *count, const char *sql)
{
    *(int *)count += sql[strlen(sql) - 1] == ';';
    return 0;
}

static int act_init_sql(struct torture *t)
{
    int count = 0;
    int err =
        CALL(t, postbag_admin_init_sql, 0, count_statement, &count, &t->why);

    EXPECT(t, err != POSTBAG_OK || count > 13, "only %d statements", count);
    return err;
}

static void set_up_nothing(struct torture *t)
{
    (void)t;
}

static int act_texts(struct torture *t)
{
    const struct postbag_profile *aws = NOTE(t, postbag_profile_find, "aws");

    EXPECT(t, aws != NULL && aws->max_packet > 0, "no profile aws");
    EXPECT(t,
        strcmp(NOTE_BARE(t, postbag_version), POSTBAG_VERSION) == 0 &&
            strcmp(NOTE(t, postbag_error_name, POSTBAG_EIO), "EIO") == 0 &&
            NOTE(t, postbag_error_text, POSTBAG_EIO)[0] != '\0' &&
            strcmp(NOTE(t, postbag_row_state_name, POSTBAG_ROW_DEAD), "dead") ==
                0,
        "a version, name or error text is wrong");
    EXPECT(t,
        NOTE(t, postbag_is_mqtt_text, "a\x01", 2) == 0 &&
            strcmp(NOTE(t, postbag_reason_text, 0x87, 0), "not authorized") ==
                0,
        "the MQTT text check or a reason text is wrong");
    EXPECT(t, NOTE(t, postbag_sqlite_version, NULL)[0] == '3', "no SQLite 3");
    EXPECT(t, NOTE_BARE(t, postbag_linux_port)->uuid != NULL, "no port");
    EXPECT(t,
        NOTE_BARE(t, postbag_linux_port)->struct_size ==
            sizeof(struct postbag_port),
        "the port has another size");
    const struct postbag_command made = {.struct_size = sizeof(made)};
    EXPECT(t, NOTE(t, postbag_reject, &made, "no") == POSTBAG_REJECT,
        "a command that the caller has made is not rejected");
    return act_init_sql(t);
}

const struct scenario scenario_texts = {.name = "texts",
    .base = TESTDB_NONE,
    .set_up = set_up_nothing,
    .act = act_texts,
    .flags = SCENARIO_NO_FINAL_CHECK};

static int act_ids(struct torture *t)
{
    struct postbag_id parsed;
    char text[37];
    int err = CALL(t, postbag_id_new, &t->sim.port, &t->ids[0]);

    if (err != POSTBAG_OK)
        return err;
    NOTE(t, postbag_id_format, &t->ids[0], text);
    err = CALL(t, postbag_id_parse, &parsed, text);
    EXPECT(t, memcmp(&parsed, &t->ids[0], sizeof(parsed)) == 0, "another id");
    return err;
}

const struct scenario scenario_ids = {.name = "ids",
    .base = TESTDB_NONE,
    .set_up = set_up_nothing,
    .act = act_ids,
    .flags = SCENARIO_NO_FINAL_CHECK};

#ifdef TORTURE_PAHO
static int act_paho(struct torture *t)
{
    const struct postbag_paho_config c = {.struct_size = sizeof(c),
        .uri = "ssl://a.example:8883,ssl://b.example:8883",
        .client_id = "gateway",
        .username = "me",
        .password = "secret",
        .will_topic = "state",
        .will_payload = "gone",
        .server_name = "broker.example",
        .ca_file = "/etc/ssl/ca.pem",
        .cert_file = "/etc/ssl/own.pem",
        .key_file = "/etc/ssl/own.key",
        .alpn = "x-amzn-mqtt-ca"};
    struct postbag_transport *one = NULL;
    int err = CALL(t, postbag_paho_new, &one, &c, &t->why);

    EXPECT(t, (err == POSTBAG_OK) == (one != NULL),
        "the transport contradicts the result %s", postbag_error_name(err));
    if (one != NULL)
        one->ops->destroy(one);
    EXPECT(t, NOTE(t, postbag_paho_version, NULL)[0] == '1', "no Paho 1");
    NOTE(t, postbag_paho_note_read, "", 0);
    char name[POSTBAG_PAHO_NAME_SIZE];
    EXPECT(t, NOTE(t, postbag_paho_certificate_name, "/", name, NULL) < 0,
        "a folder has a certificate");
    EXPECT(t,
        NOTE(t, postbag_paho_check_file, "password_file", "/", 1, NULL) < 0,
        "a folder has a password");
    EXPECT(t, NOTE(t, postbag_paho_writev, -1, NULL, 0) == -1,
        "a write to no descriptor succeeds");
    return err;
}

const struct scenario scenario_paho = {.name = "paho",
    .base = TESTDB_NONE,
    .set_up = set_up_nothing,
    .act = act_paho,
    .flags = SCENARIO_NO_FINAL_CHECK};
#endif
