/* SPDX-License-Identifier: MIT */
/* Tests that options with relative file names keep working after chdir. */
#include <sys/stat.h>
#include <unistd.h>

#include "paho_rig.h"
#include "tls_rig.h"
#include "unit.h"

#define CASE(name) CASE_WITH(NULL, end, name)
#define KEY "00112233445566778899aabbccddeeff"

static int end(void **state)
{
    assert_ok(chdir("/"));
    return rig_tear_down(state);
}

/* Connects from the broker's folder, and then from an empty one inside it. */
static void connect_before_and_after(struct rig *rig)
{
    assert_ok(chdir(tls_file(rig, ".")));
    tls_up_again(rig);
    assert_ok(mkdir("later", 0700));
    assert_ok(chdir("later"));
    tls_up_again(rig);
}

CASE(test_certificates_and_key_are_found)
{
    struct rig *rig =
        tls_mosquitto(state, &(struct broker_options){.tls = 1,
                                 .config = "require_certificate true\n"});
    int64_t start_s = 0;
    int64_t end_s = 0;

    rig->config.ca_file = "ca.pem";
    rig->config.cert_file = "./client.pem";
    rig->config.key_file = "client.key";
    connect_before_and_after(rig);
    rig->transport->ops->validity(rig->transport, &start_s, &end_s);
    assert_true(end_s > start_s);
}

CASE(test_ca_path_is_found)
{
    struct rig *rig = tls_mosquitto(state, &(struct broker_options){.tls = 1});

    rig->config.ca_file = NULL;
    rig->config.ca_path = "cas";
    connect_before_and_after(rig);
}

CASE(test_psk_file_is_found)
{
    struct rig *rig =
        tls_mosquitto(state, &(struct broker_options){.psk = "gateway:" KEY});

    broker_write(rig->broker, "key", KEY);
    rig->config.ca_file = NULL;
    rig->config.psk_identity = "gateway";
    rig->config.psk_file = "key";
    connect_before_and_after(rig);
}

CASE(test_password_file_is_found_and_one_in_the_new_folder_wins)
{
    struct rig *rig = rig_mosquitto(state,
        &(struct broker_options){.user = "gateway", .password = "sesame"});

    broker_write(rig->broker, "secret", "sesame");
    rig->config.username = "gateway";
    rig->config.password_file = "secret";
    connect_before_and_after(rig);
    broker_write(rig->broker, "later/secret", "");
    tls_refused(rig, "password_file: secret: is empty", NULL);
    assert_ok(unlink("secret"));
    assert_ok(unlink("../secret"));
    tls_refused(rig, "password_file: secret: No such file", NULL);
    broker_write(rig->broker, "secret", "sesame");
    tls_up_again(rig);
}

int main(void)
{
    return run_cases();
}
