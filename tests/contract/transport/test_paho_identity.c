/* SPDX-License-Identifier: MIT */
/* Tests the client identity in port/paho: certificates, keys, and their
   replacement without a restart. */
#include <openssl/ssl.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "paho_rig.h"
#include "tls_rig.h"
#include "unit.h"

#define CASE(name) CASE_WITH(NULL, rig_tear_down, name)

/* After this many seconds, an alarm ends a test that hangs. */
#define STUCK_S 20

static const struct broker_options with_certificate = {
    .tls = 1,
    .config = "require_certificate true\nuse_identity_as_username true\n",
};

static struct rig *begin(void **state, const char *cert, const char *key)
{
    struct rig *rig = tls_mosquitto(state, &with_certificate);
    rig->config.cert_file = cert != NULL ? tls_file(rig, cert) : NULL;
    rig->config.key_file = key != NULL ? tls_file(rig, key) : NULL;
    return rig;
}

/* ---- certificates -------------------------------------------------------- */

CASE(test_client_certificate_is_presented_to_the_broker)
{
    struct rig *rig = begin(state, "client.pem", "client.key");
    tls_up_again(rig);
    assert_true(broker_count(rig->broker, "u'client'") > 0);
    int64_t left_s = rig->r.link.own_certificate_end_s - time(NULL);
    assert_in_range(left_s, 47 * 3600, 48 * 3600);
}

CASE(test_certificate_and_key_may_be_one_file)
{
    tls_up_again(begin(state, "client-both.pem", NULL));
}

CASE(test_missing_client_certificate_is_reported)
{
    tls_refused(begin(state, NULL, NULL), "wants a client certificate",
        "cert_file", NULL);
}

CASE(test_client_certificate_from_another_ca_is_refused)
{
    tls_refused(begin(state, "client-other.pem", "client.key"),
        "refused our certificate: unknown CA", NULL);
}

CASE(test_expired_client_certificate_is_refused_and_its_date_is_shown)
{
    tls_refused(begin(state, "client-expired.pem", "client.key"),
        "refused our certificate: certificate expired", "expired on 2002-01-01",
        NULL);
}

static const struct broker_options with_certificate_tls12 = {
    .tls = 1,
    .is_tls12 = 1,
    .config = "require_certificate true\nuse_identity_as_username true\n",
};

CASE(test_missing_client_certificate_is_reported_in_tls_1_2)
{
    struct rig *rig = tls_mosquitto(state, &with_certificate_tls12);
    tls_refused(rig, "does it want a client certificate?", "cert_file", NULL);
}

CASE(test_client_certificate_from_another_ca_is_refused_in_tls_1_2)
{
    struct rig *rig = tls_mosquitto(state, &with_certificate_tls12);
    rig->config.cert_file = tls_file(rig, "own.pem");
    rig->config.key_file = tls_file(rig, "client.key");
    broker_replace(rig->broker, "own.pem", "client-other.pem");
    tls_refused(rig, "refused our certificate: unknown CA", NULL);
    broker_replace(rig->broker, "own.pem", "client.pem");
    tls_up_again(rig);
}

/* ---- keys ---------------------------------------------------------------- */

CASE(test_encrypted_key_works_with_its_password)
{
    struct rig *rig = begin(state, "client.pem", "client-locked.key");
    rig->config.key_password = "open sesame";
    tls_up_again(rig);
}

CASE(test_encrypted_key_needs_its_password)
{
    tls_refused(begin(state, "client.pem", "client-locked.key"),
        "key_file: ", "client-locked.key: is encrypted: it needs key_password",
        NULL);
}

CASE(test_error_for_a_wrong_key_password_does_not_show_the_password)
{
    struct rig *rig = begin(state, "client.pem", "client-locked.key");
    rig->config.key_password = "sesame close";
    tls_refused(
        rig, "client-locked.key: cannot be decrypted with key_password", NULL);
    assert_null(strstr(rig->r.lost_text, "sesame"));
}

CASE(test_key_that_does_not_match_the_certificate_is_reported)
{
    tls_refused(begin(state, "client.pem", "server.key"), "key_file: ",
        "server.key: is not the key of the certificate in cert_file", NULL);
}

/* ---- files --------------------------------------------------------------- */

CASE(test_transport_connects_once_missing_cert_and_key_files_are_created)
{
    struct rig *rig = begin(state, "late.pem", "late.key");
    tls_refused(rig, "cert_file: ", "late.pem: No such file", NULL);
    broker_write(rig->broker, "late.pem", "");
    tls_refused(rig, "cert_file: ", "late.pem: is empty", NULL);
    broker_write(rig->broker, "late.pem", "nothing\n");
    tls_refused(
        rig, "cert_file: ", "late.pem: does not begin with a certif", NULL);
    broker_replace(rig->broker, "late.pem", "client.pem");
    tls_refused(rig, "key_file: ", "late.key: No such file", NULL);
    broker_write(rig->broker, "late.key", "nothing\n");
    tls_refused(rig, "key_file: ", "late.key: holds no private key", NULL);
    broker_replace(rig->broker, "late.key", "client.key");
    tls_up_again(rig);
}

CASE(test_damaged_certificate_chain_is_reported)
{
    struct rig *rig = begin(state, "chain.pem", "client.key");
    broker_replace(rig->broker, "chain.pem", "client.pem");
    tls_up_again(rig);
    broker_replace(rig->broker, "chain.pem", "client-chain.pem");
    tls_refused(rig, "cert_file: ", "chain.pem: a certificate of the", NULL);
}

CASE(test_cert_file_that_is_a_folder_is_reported)
{
    tls_refused(begin(state, "cas", "client.key"),
        "cert_file: ", "cas: is not a file", NULL);
}

/* A plain open() of a FIFO waits for a writer, so it would block the engine
   forever. */
CASE(test_key_file_that_is_a_fifo_is_reported)
{
    struct rig *rig = begin(state, "client.pem", "fifo");
    assert_int_equal(mkfifo(rig->config.key_file, 0600), 0);
    (void)alarm(STUCK_S);
    tls_refused(rig, "key_file: ", "fifo: is not a file", NULL);
    (void)alarm(0);
}

CASE(test_ca_file_that_is_a_fifo_is_reported)
{
    struct rig *rig = begin(state, NULL, NULL);
    rig->config.ca_file = tls_file(rig, "fifo");
    assert_int_equal(mkfifo(rig->config.ca_file, 0600), 0);
    (void)alarm(STUCK_S);
    tls_refused(rig, "ca_file: ", "fifo: is not a file", NULL);
    (void)alarm(0);
}

CASE(test_ca_file_that_is_a_device_node_is_reported)
{
    struct rig *rig = begin(state, NULL, NULL);
    rig->config.ca_file = "/dev/zero";
    tls_refused(rig, "ca_file: /dev/zero: is not a file", NULL);
}

/* The certificate and the key are replaced while the transport exists. */
CASE(test_client_certificate_can_be_replaced_without_a_restart)
{
    struct rig *rig = begin(state, "own.pem", "own.key");
    broker_replace(rig->broker, "own.pem", "client-expired.pem");
    broker_replace(rig->broker, "own.key", "client.key");
    tls_refused(rig, "certificate expired", NULL);
    broker_replace(rig->broker, "own.pem", "client.pem");
    broker_replace(rig->broker, "own.key", "client-both.pem");
    tls_up_again(rig);
}

/* ---- resumed TLS sessions ------------------------------------------------ */

static int reused; /* whether the last handshake resumed a session */

static void on_ssl_free(void *ssl, void *value, CRYPTO_EX_DATA *data, int index,
    long number, void *pointer)
{
    (void)value, (void)data, (void)index, (void)number, (void)pointer;
    reused = SSL_session_reused(ssl);
}

static int resumes(struct rig *rig)
{
    int index = SSL_get_ex_new_index(0, NULL, NULL, NULL, on_ssl_free);
    reused = -1;
    tls_up_again(rig);
    (void)CRYPTO_free_ex_index(CRYPTO_EX_INDEX_SSL, index);
    return reused;
}

static void expect_new_session(struct rig *rig)
{
    assert_int_equal(resumes(rig), 0);
    assert_int_equal(resumes(rig), 1);
}

CASE(test_tls_session_is_not_resumed_after_the_credentials_change)
{
    struct rig *rig = begin(state, "own.pem", "client.key");
    rig->config.username = "gw";
    rig->config.password_file = tls_file(rig, "secret");
    broker_write(rig->broker, "secret", "old");
    broker_replace(rig->broker, "own.pem", "client.pem");
    expect_new_session(rig);
    broker_write(rig->broker, "secret", "new");
    expect_new_session(rig);
    broker_replace(rig->broker, "own.pem", "client-other.pem");
    tls_refused(rig, "TLS", NULL);
}

CASE(test_tls_session_is_not_resumed_once_its_ca_is_no_longer_trusted)
{
    struct rig *rig = begin(state, "client.pem", "client.key");
    rig->config.ca_file = NULL;
    rig->config.ca_path = tls_file(rig, "cas");
    expect_new_session(rig);
    assert_int_equal(unlink(tls_file(rig, "cas/ca.pem")), 0);
    tls_refused(rig, "TLS", NULL);
}

CASE(test_tls_session_is_resumed_only_with_the_same_server)
{
    static char uris[128];
    struct rig *rig =
        tls_mosquitto(state, &(struct broker_options){.tls = 1, .is_tls12 = 1});
    (void)snprintf(uris, sizeof(uris), "%s,ssl://127.0.0.1:%d",
        broker_uri(rig->broker), broker_port(rig->broker));
    rig->config.uri = uris;
    expect_new_session(rig);
    rig->connect.server = 1;
    tls_refused(rig, "not for 127.0.0.1", NULL);
    rig->connect.server = 0;
    assert_int_equal(resumes(rig), 1);
    broker_kill(rig->broker);
    broker_restart(rig->broker);
    expect_new_session(rig);
}

int main(void)
{
    return run_cases();
}
