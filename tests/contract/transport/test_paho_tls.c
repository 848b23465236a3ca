/* SPDX-License-Identifier: MIT */
/* ctest: slow_asan */
/* Tests how port/paho verifies a broker: chains, names, dates, ALPN and
   pre-shared keys. */
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <time.h>

#include "paho_rig.h"
#include "tls_rig.h"
#include "unit.h"

#define CASE(name) CASE_WITH(NULL, rig_tear_down, name)

static const struct broker_options plain = {.tls = 1};

/* ---- names --------------------------------------------------------------- */

int __real_X509_VERIFY_PARAM_set1_host(
    X509_VERIFY_PARAM *param, const char *name, size_t len);
int __wrap_X509_VERIFY_PARAM_set1_host(
    X509_VERIFY_PARAM *param, const char *name, size_t len);

/* A mock of OpenSSL 4.1, which ignores the common name and refuses a name of one
   letter. */
int __wrap_X509_VERIFY_PARAM_set1_host(
    X509_VERIFY_PARAM *param, const char *name, size_t len)
{
    X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
    return strlen(name) > 1 &&
           __real_X509_VERIFY_PARAM_set1_host(param, name, len);
}

CASE(test_host_that_is_only_the_common_name_is_explained)
{
    struct rig *rig = tls_mosquitto(
        state, &(struct broker_options){.tls = 1, .certificate = "server-cn"});
    tls_refused(
        rig, "only as its common name", "subjectAltName DNS:localhost", NULL);
}

CASE(test_server_name_that_openssl_refuses_is_named)
{
    struct rig *rig = tls_mosquitto(state, &plain);
    rig->config.server_name = "a";
    tls_refused(rig, "OpenSSL refuses \"a\" as a host name", NULL);
}

CASE(test_certificate_that_matches_the_host_is_accepted)
{
    struct rig *rig = tls_mosquitto(state, &plain);
    tls_up_again(rig);
    tls_up_again(rig);
}

/* The broker's certificate is for localhost, but the client connects to
   127.0.0.1. */
CASE(test_certificate_for_another_host_is_refused_and_both_hosts_are_named)
{
    struct rig *rig = tls_mosquitto(state, &plain);
    tls_host(rig, "127.0.0.1");
    tls_refused(rig, "certificate is for localhost, not for 127.0.0.1",
        "server_name", NULL);
}

CASE(test_host_mismatch_error_lists_all_names_in_the_certificate)
{
    struct rig *rig = tls_mosquitto(state,
        &(struct broker_options){.tls = 1, .certificate = "server-elsewhere"});
    tls_refused(
        rig, "broker.example, *.broker.example, not for localhost", NULL);
}

CASE(test_server_name_is_checked_instead_of_the_host)
{
    struct rig *rig = tls_mosquitto(state,
        &(struct broker_options){.tls = 1, .certificate = "server-elsewhere"});
    rig->config.server_name = "broker.example";
    tls_up_again(rig);
}

CASE(test_wildcard_certificate_is_accepted_for_a_matching_server_name)
{
    struct rig *rig = tls_mosquitto(state,
        &(struct broker_options){.tls = 1, .certificate = "server-elsewhere"});
    rig->config.server_name = "one.broker.example";
    tls_up_again(rig);
}

CASE(test_wrong_server_name_is_refused)
{
    struct rig *rig = tls_mosquitto(state, &plain);
    rig->config.server_name = "broker.example";
    tls_refused(rig, "for localhost, not for broker.example", NULL);
}

CASE(test_certificate_for_the_ip_address_of_the_broker_is_accepted)
{
    struct rig *rig = tls_mosquitto(state,
        &(struct broker_options){.tls = 1, .certificate = "server-address"});
    tls_host(rig, "127.0.0.1");
    tls_up_again(rig);
}

CASE(test_certificate_for_the_ipv6_address_of_the_broker_is_accepted)
{
    struct rig *rig = tls_mosquitto(
        state, &(struct broker_options){
                   .tls = 1, .certificate = "server-address", .is_dual = 1});
    tls_host(rig, "[::1]");
    tls_up_again(rig);
}

CASE(test_host_name_does_not_match_a_certificate_for_ip_addresses)
{
    struct rig *rig = tls_mosquitto(state,
        &(struct broker_options){.tls = 1, .certificate = "server-address"});
    tls_refused(rig, "for 127.0.0.1, ::1, not for localhost", NULL);
}

static void check_misplaced_address(
    void **state, const char *certificate, const char *words)
{
    struct rig *rig = tls_mosquitto(
        state, &(struct broker_options){.tls = 1, .certificate = certificate});
    tls_host(rig, "127.0.0.1");
    tls_refused(rig, words, "subjectAltName IP:127.0.0.1", NULL);
}

CASE(test_address_that_is_only_the_common_name_is_refused_and_explained)
{
    check_misplaced_address(
        state, "server-address-cn", "only as its common name");
}

CASE(test_address_as_the_common_name_is_explained_beside_other_names)
{
    check_misplaced_address(
        state, "server-address-cn-more", "only as its common name");
}

CASE(test_address_that_is_only_a_dns_name_is_refused_and_explained)
{
    check_misplaced_address(state, "server-address-dns", "only as a DNS name");
}

static const char *const fake_plain[] = {"tls=server", NULL};

CASE(test_host_is_sent_as_sni)
{
    struct rig *rig = tls_fake(state, fake_plain);
    tls_up_again(rig);
    assert_int_equal(broker_count(rig->broker, "sni=localhost"), 1);
}

CASE(test_server_name_is_sent_as_sni)
{
    const char *const settings[] = {"tls=server-elsewhere", NULL};
    struct rig *rig = tls_fake(state, settings);
    rig->config.server_name = "broker.example";
    tls_up_again(rig);
    assert_int_equal(broker_count(rig->broker, "sni=broker.example"), 1);
}

/* Names in certificates have no trailing dot, so the transport must remove the
   dot from server_name. */
CASE(test_trailing_dot_in_the_server_name_is_ignored)
{
    struct rig *rig = tls_fake(state, fake_plain);
    rig->config.server_name = "localhost.";
    tls_up_again(rig);
    assert_int_equal(broker_count(rig->broker, "sni=localhost"), 1);
}

CASE(test_ip_address_is_not_sent_as_sni)
{
    const char *const settings[] = {"tls=server-address", NULL};
    struct rig *rig = tls_fake(state, settings);
    tls_host(rig, "127.0.0.1");
    tls_up_again(rig);
    assert_int_equal(broker_count(rig->broker, "sni=None"), 1);
}

/* ---- chains -------------------------------------------------------------- */

CASE(test_unknown_ca_is_refused_and_the_error_names_it)
{
    struct rig *rig = tls_mosquitto(state, &plain);
    rig->config.ca_file = tls_file(rig, "other-ca.pem");
    tls_refused(rig, "unknown CA: ca", "ca_file", NULL);
}

CASE(test_broker_with_a_private_ca_is_refused_if_ca_file_is_unset)
{
    struct rig *rig = tls_mosquitto(state, &plain);
    rig->config.ca_file = NULL;
    tls_refused(rig, "unknown CA: ca", NULL);
}

CASE(test_broker_is_verified_with_the_ca_certificates_in_ca_path)
{
    struct rig *rig = tls_mosquitto(state, &plain);
    rig->config.ca_file = NULL;
    rig->config.ca_path = tls_file(rig, "cas");
    tls_up_again(rig);
}

CASE(test_replaced_ca_file_takes_effect_at_the_next_connect)
{
    struct rig *rig = tls_mosquitto(state, &plain);
    broker_replace(rig->broker, "trust.pem", "other-ca.pem");
    rig->config.ca_file = tls_file(rig, "trust.pem");
    tls_refused(rig, "unknown CA: ca", NULL);
    broker_replace(rig->broker, "trust.pem", "ca.pem");
    tls_up_again(rig);
    broker_replace(rig->broker, "trust.pem", "other-ca.pem");
    tls_refused(rig, "unknown CA: ca", NULL);
}

CASE(test_transport_connects_once_a_missing_ca_file_is_created)
{
    struct rig *rig = tls_mosquitto(state, &plain);
    rig->config.ca_file = tls_file(rig, "late.pem");
    tls_refused(rig, "ca_file: ", rig->config.ca_file, "No such file", NULL);
    broker_write(rig->broker, "late.pem", "nothing\n");
    tls_refused(rig, "ca_file: ", rig->config.ca_file, "no certificates", NULL);
    broker_replace(rig->broker, "late.pem", "ca.pem");
    tls_up_again(rig);
}

CASE(test_error_names_a_missing_ca_folder)
{
    struct rig *rig = tls_mosquitto(state, &plain);
    rig->config.ca_path = tls_file(rig, "none");
    tls_refused(rig, "ca_path: ", rig->config.ca_path, "No such file", NULL);
    broker_write(rig->broker, "none", "nothing\n");
    tls_refused(rig, "ca_path: ", rig->config.ca_path, "not a folder", NULL);
}

/* ---- dates --------------------------------------------------------------- */

CASE(test_expired_certificate_is_refused_and_the_error_gives_its_date)
{
    struct rig *rig = tls_mosquitto(state,
        &(struct broker_options){.tls = 1, .certificate = "server-expired"});
    tls_refused(
        rig, "broker's certificate expired on 2002-01-01", "our clock", NULL);
}

/* If a device's clock is still unset, the broker's certificate seems to be
   valid only in the future. The test uses a certificate that is valid from
   2040. Once that certificate is replaced, the same transport connects. */
CASE(test_error_for_a_not_yet_valid_certificate_mentions_the_clock)
{
    struct rig *rig = tls_mosquitto(state,
        &(struct broker_options){.tls = 1, .certificate = "server-early"});
    tls_refused(rig, "broker's certificate is valid from 2040-01-01",
        "is the clock set? it says 20", NULL);
    broker_replace(rig->broker, "server-early.pem", "server.pem");
    broker_restart(rig->broker);
    tls_up_again(rig);
}

CASE(test_transport_reports_when_the_server_certificate_will_expire)
{
    struct rig *rig = tls_mosquitto(state, &plain);
    tls_up_again(rig);
    int64_t left_s = rig->r.link.server_certificate_end_s - time(NULL);
    assert_in_range(left_s, 47 * 3600, 48 * 3600);
    assert_int_equal(rig->r.link.own_certificate_end_s, 0);
}

/* ---- protocols ----------------------------------------------------------- */

CASE(test_alpn_is_offered)
{
    const char *const settings[] = {"tls=server", "alpn=x-amzn-mqtt-ca", NULL};
    struct rig *rig = tls_fake(state, settings);
    rig->config.alpn = "x-amzn-mqtt-ca";
    tls_up_again(rig);
    assert_int_equal(broker_count(rig->broker, "alpn=x-amzn-mqtt-ca"), 1);
}

CASE(test_broker_can_select_the_second_of_two_offered_alpn_protocols)
{
    const char *const settings[] = {"tls=server", "alpn=mqtt", NULL};
    struct rig *rig = tls_fake(state, settings);
    rig->config.alpn = "x-amzn-mqtt-ca,mqtt";
    tls_up_again(rig);
    assert_int_equal(broker_count(rig->broker, "alpn=mqtt"), 1);
}

/* A broker that selects no ALPN protocol may still work, so the attempt
   continues.  If it then fails, the error text mentions ALPN as a likely
   cause. */
CASE(test_connect_error_says_that_the_broker_accepted_no_alpn_protocol)
{
    const char *const settings[] = {"tls=server", "dropconnack=1", NULL};
    struct rig *rig = tls_fake(state, settings);
    rig->config.alpn = "x-amzn-mqtt-ca";
    rig_connect(rig);
    assert_true(broker_wait(rig->broker, "< CONNECT", 1));
    broker_tell(rig->broker, "cut");
    assert_true(recorder_wait(&rig->r, &rig->r.losts, 1));
    assert_non_null(strstr(rig->r.lost_text, "accepted no alpn"));
    rig_disconnect(rig, 0);
    broker_tell(rig->broker, "set dropconnack=");
    tls_up_again(rig);
}

/* ---- shared keys --------------------------------------------------------- */

#define KEY "00112233445566778899aabbccddeeff"

static struct rig *begin_psk(void **state, const char *identity)
{
    struct rig *rig =
        tls_mosquitto(state, &(struct broker_options){.psk = "gateway:" KEY});
    broker_write(rig->broker, "key", KEY "\n");
    rig->config.ca_file = NULL;
    rig->config.psk_identity = identity;
    rig->config.psk_file = tls_file(rig, "key");
    return rig;
}

CASE(test_transport_connects_with_a_pre_shared_key)
{
    struct rig *rig = begin_psk(state, "gateway");
    tls_up_again(rig);
    assert_int_equal(rig->r.link.server_certificate_end_s, 0);
}

CASE(test_unknown_psk_identity_is_refused)
{
    tls_refused(begin_psk(state, "somebody"), "psk_identity", NULL);
}

CASE(test_wrong_psk_is_refused_until_its_file_is_corrected)
{
    struct rig *rig = begin_psk(state, "gateway");
    broker_write(rig->broker, "key", "ffeeddccbbaa99887766554433221100");
    tls_refused(rig, "psk_file", NULL);
    broker_write(rig->broker, "key", "0011223344556677xx99aabbccddeeff");
    tls_refused(rig, "psk_file: ", rig->config.psk_file, "not hex", NULL);
    broker_write(rig->broker, "key", "00112233445566778899AABBCCDDEEFF\r\n");
    tls_up_again(rig);
}

/* The client expects the broker to prove that it knows the pre-shared key.  A
   broker that presents a certificate instead has not proved that. */
CASE(test_client_with_a_psk_refuses_a_broker_with_a_certificate)
{
    struct rig *rig = tls_mosquitto(state, &plain);
    broker_write(rig->broker, "key", KEY);
    rig->config.ca_file = NULL;
    rig->config.psk_identity = "gateway";
    rig->config.psk_file = tls_file(rig, "key");
    tls_refused(rig, "handshake", NULL);
}

/* ---- two transports that connect at the same time ------------------------ */

static struct rig *second(struct rig *one)
{
    struct rig *two = rig_new(broker_start_mosquitto(NULL));
    two->config = one->config;
    two->config.client_id = "other";
    return two;
}

/* Two transports do their TLS handshakes at the same time.  Each must recognise
   which socket is its own. */
CASE(test_two_transports_with_the_same_options_connect_concurrently)
{
    const char *const filters[] = {"rig/#"};
    struct rig *one = tls_mosquitto(state, &plain);
    struct rig *two = second(one);
    broker_pause(one->broker);
    rig_connect(one);
    rig_connect(two);
    broker_resume(one->broker);
    assert_true(recorder_wait(&one->r, &one->r.ups, 1));
    assert_true(recorder_wait(&two->r, &two->r.ups, 1));
    assert_int_equal(
        one->transport->ops->subscribe(one->transport, filters, 1), POSTBAG_OK);
    recorder_answer(&one->r, POSTBAG_EIO);
    assert_int_equal(rig_send(one, "x", 0), POSTBAG_OK);
    assert_true(recorder_wait(&one->r, &one->r.losts, 1));
    rig_settle(two, "x", 0, POSTBAG_OK, 0);
    assert_int_equal(two->r.losts, 0);
    rig_free(two);
}

/* Connects two transports at once, and checks that each uses its own trusted CAs.
 * The second must fail, because its CA did not sign the broker's certificate.
 * `host` is an IP address, because two lookups of a host name would finish in an
 * unpredictable order. */
static void expect_own_trust(void **state, const char *host)
{
    struct rig *one = tls_mosquitto(
        state, &(struct broker_options){
                   .tls = 1, .certificate = "server-address", .is_dual = 1});
    tls_host(one, host);
    struct rig *two = second(one);
    two->config.ca_file = tls_file(one, "other-ca.pem");
    broker_pause(one->broker);
    rig_connect(one);
    rig_connect(two);
    broker_resume(one->broker);
    assert_true(recorder_wait(&one->r, &one->r.ups, 1));
    assert_true(recorder_wait(&two->r, &two->r.losts, 1));
    assert_non_null(strstr(two->r.lost_text, "unknown CA: ca"));
    rig_disconnect(two, 0);
    rig_settle(one, "x", 0, POSTBAG_OK, 0);
    rig_free(two);
}

CASE(test_concurrent_handshakes_each_use_their_own_ca)
{
    expect_own_trust(state, "127.0.0.1");
}

CASE(test_concurrent_ipv6_handshakes_each_use_their_own_ca)
{
    expect_own_trust(state, "[::1]");
}

/* Starts a TLS handshake that is not Postbag's, as if the application had its
   own client for the same broker. */
static SSL *begin_foreign_handshake(SSL_CTX *ctx, const char *name)
{
    SSL *ssl = SSL_new(ctx);
    assert_non_null(ssl);
    assert_true(SSL_get_info_callback(ssl) == NULL);
    assert_int_equal(SSL_set_tlsext_host_name(ssl, (void *)(uintptr_t)name), 1);
    SSL_set_bio(ssl, BIO_new(BIO_s_mem()), BIO_new(BIO_s_mem()));
    assert_int_equal(SSL_connect(ssl), -1);
    assert_int_equal(SSL_get_error(ssl, -1), SSL_ERROR_WANT_READ);
    return ssl;
}

static void expect_foreign_left_alone(
    void **state, const char *host, const char *name)
{
    struct rig *rig = tls_mosquitto(
        state, &(struct broker_options){
                   .tls = 1, .certificate = "server-address", .is_dual = 1});
    SSL_CTX *ctx = SSL_CTX_new(TLS_client_method());
    tls_host(rig, host);
    broker_pause(rig->broker);
    rig_connect(rig);
    SSL *ssl = begin_foreign_handshake(ctx, name);
    assert_int_equal(SSL_get_verify_mode(ssl), SSL_VERIFY_NONE);
    assert_string_equal(
        SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name), name);
    broker_resume(rig->broker);
    assert_true(recorder_wait(&rig->r, &rig->r.ups, 1));
    SSL_free(ssl);
    SSL_CTX_free(ctx);
}

CASE(test_handshake_of_another_client_in_the_process_is_unaffected)
{
    expect_foreign_left_alone(state, "127.0.0.1", "127.0.0.1");
}

/* The server name "[::1" has no closing bracket on purpose.  Paho sets that
   same name for the address [::1]. */
CASE(test_handshake_of_another_client_to_the_same_ipv6_address_is_unaffected)
{
    expect_foreign_left_alone(state, "[::1]", "[::1");
}

/* ---- other mistakes ------------------------------------------------------ */

CASE(test_error_for_a_plain_tcp_port_suggests_that_the_port_lacks_tls)
{
    struct rig *rig = rig_fake(NULL);
    *state = rig;
    tls_host(rig, "localhost");
    tls_refused(rig, "does this port speak TLS?", NULL);
}

CASE(test_error_for_a_closed_port_does_not_blame_tls)
{
    char uri[64];
    struct rig *rig = rig_fake(NULL);
    *state = rig;
    (void)snprintf(uri, sizeof(uri), "ssl://127.0.0.1:%d", broker_free_port());
    rig->config.uri = uri;
    tls_refused(rig, "refused, or not reachable", NULL);
}

int main(void)
{
    return run_cases();
}
