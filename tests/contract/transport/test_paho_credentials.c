/* SPDX-License-Identifier: MIT */
/* Tests where the Paho transport gets its user name and password: from options,
   from a file or from a callback. */

#include <stdio.h>

#include "paho_rig.h"
#include "tls_rig.h"
#include "unit.h"

#define CASE(name) CASE_WITH(NULL, rig_tear_down, name)

static struct rig *begin(void **state)
{
    static const struct broker_options o = {
        .user = "gateway",
        .password = "open sesame",
    };
    struct rig *rig = rig_mosquitto(state, &o);
    rig->config.username = "gateway";
    return rig;
}

static void refused_by_the_broker(struct rig *rig)
{
    rig_lost(rig);
    rig_disconnect(rig, 0);
    assert_int_equal(rig->r.lost_err, POSTBAG_EREFUSED);
    assert_int_equal(rig->r.lost_reason, 0x87);
    assert_null(strstr(rig->r.lost_text, "sesame"));
}

/* ---- a password from a file ---------------------------------------------- */

CASE(test_password_file_is_read_at_each_connect)
{
    struct rig *rig = begin(state);
    rig->config.password_file = tls_file(rig, "secret");
    tls_refused(rig, "password_file: ", rig->config.password_file,
        "No such file", NULL);
    broker_write(rig->broker, "secret", "sesame close\n");
    refused_by_the_broker(rig);
    broker_write(rig->broker, "secret", "open sesame\n");
    tls_up_again(rig);
    broker_write(rig->broker, "secret", "open sesame\r\n");
    tls_up_again(rig);
    broker_write(rig->broker, "secret", "open sesame");
    tls_up_again(rig);
}

CASE(test_malformed_password_file_is_reported)
{
    struct rig *rig = begin(state);
    rig->config.password_file = tls_file(rig, "secret");
    broker_write(rig->broker, "secret", "");
    tls_refused(rig, "password_file: ", "secret: is empty", NULL);
    broker_write(rig->broker, "secret", "\n");
    tls_refused(rig, "password_file: ", "secret: is not one line", NULL);
    FILE *wide = fopen(rig->config.password_file, "wb");
    assert_non_null(wide);
    assert_int_equal(fwrite("\xFF\xFEo\0", 1, 4, wide), 4);
    assert_int_equal(fclose(wide), 0);
    tls_refused(rig, "password_file: ", "save it as UTF-8", NULL);
    broker_write(rig->broker, "secret", "open\nsesame\n");
    tls_refused(rig, "password_file: ", "secret: is not one line", NULL);
    broker_write(rig->broker, "secret", "open\rsesame\r");
    tls_refused(rig, "password_file: ", "secret: is not one line", NULL);
    assert_null(strstr(rig->r.lost_text, "sesame"));
}

CASE(test_device_node_as_password_file_is_reported)
{
    struct rig *rig = begin(state);
    rig->config.password_file = "/dev/zero";
    tls_refused(rig, "password_file: /dev/zero: is not a file", NULL);
}

/* ---- credentials from a callback ----------------------------------------- */

struct answers {
    const char *username;
    const char *password;
    int answer;
    unsigned asked;
    size_t struct_size;
};

static int on_credentials(void *ctx, struct postbag_paho_credentials *out)
{
    struct answers *a = ctx;
    a->asked++;
    a->struct_size = out->struct_size;
    out->username = a->username;
    out->password = a->password;
    return a->answer;
}

static struct rig *begin_asking(void **state, struct answers *a)
{
    struct rig *rig = begin(state);
    rig->config.credentials = on_credentials;
    rig->config.credentials_ctx = a;
    return rig;
}

CASE(test_credentials_callback_is_asked_at_each_connect)
{
    char token[] = "open sesame";
    struct answers a = {.password = "sesame close"};
    struct rig *rig = begin_asking(state, &a);
    refused_by_the_broker(rig);
    assert_int_equal(a.asked, 1);
    assert_int_equal(a.struct_size, sizeof(struct postbag_paho_credentials));
    a.password = token;
    rig_connect(rig);
    /* Overwriting the password does no harm, because the transport has copied
       it. */
    memset(token, 'x', strlen(token));
    assert_true(recorder_wait(&rig->r, &rig->r.ups, 1));
    rig_disconnect(rig, 0);
    assert_int_equal(a.asked, 2);
    refused_by_the_broker(rig);
}

CASE(test_credentials_callback_may_override_the_user_name)
{
    struct answers a = {.username = "gateway", .password = "open sesame"};
    struct rig *rig = begin_asking(state, &a);
    rig->config.username = "somebody";
    rig->config.password = "sesame close";
    tls_up_again(rig);
}

CASE(test_options_are_used_if_the_credentials_callback_supplies_nothing)
{
    struct answers a = {.username = NULL};
    struct rig *rig = begin_asking(state, &a);
    rig->config.password_file = tls_file(rig, "secret");
    broker_write(rig->broker, "secret", "open sesame\n");
    tls_up_again(rig);
    assert_int_equal(a.asked, 1);
}

CASE(test_connection_attempt_fails_if_the_credentials_callback_fails)
{
    struct answers a = {.password = "open sesame", .answer = POSTBAG_EBUSY};
    struct rig *rig = begin_asking(state, &a);
    tls_refused(rig, "credentials callback failed", "EBUSY", NULL);
    a.answer = POSTBAG_OK;
    tls_up_again(rig);
    assert_int_equal(a.asked, 2);
}

CASE(test_invalid_user_name_fails_the_connection_attempt)
{
    struct answers a = {.username = "gate\nway", .password = "open sesame"};
    struct rig *rig = begin_asking(state, &a);
    tls_refused(rig, "username: is not UTF-8", NULL);
    a.username = "gateway";
    tls_up_again(rig);
}

CASE(test_mqtt3_password_without_a_user_name_fails_the_attempt)
{
    struct answers a = {.password = "open sesame"};
    struct rig *rig = begin_asking(state, &a);
    rig->config.username = NULL;
    rig->config.mqtt_version = 4;
    tls_refused(rig, "password: needs username", NULL);
    a.username = "gateway";
    tls_up_again(rig);
}

int main(void)
{
    return run_cases();
}
