/* SPDX-License-Identifier: MIT */
/* Tests the guards against Paho's double free after a failed write, and the choice
   between them.  Paho is real, but some cases mock its version or a result.  Real
   connection resets are tested in test_resets.py. */
#include <MQTTAsync.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "postbag/linux.h"
#include "tls_rig.h"
#include "unit.h"

#define CASE(name) CASE_WITH(set_up, rig_tear_down, name)

enum { PAHO_MEMORY_ERROR = -99, WAIT_S = 20 };

static const char *mock_version;
static int mock_send_result, persistence;
static _Atomic unsigned has_guard, is_failing, double_frees;

__typeof__(postbag_paho_version) __wrap_postbag_paho_version,
    __real_postbag_paho_version;
__typeof__(MQTTAsync_createWithOptions) __wrap_MQTTAsync_createWithOptions,
    __real_MQTTAsync_createWithOptions;
__typeof__(MQTTAsync_send) __wrap_MQTTAsync_send, __real_MQTTAsync_send;

const char *__wrap_postbag_paho_version(unsigned *is_high_performance)
{
    const char *real = __real_postbag_paho_version(is_high_performance);
    return mock_version != NULL ? mock_version : real;
}

int __wrap_MQTTAsync_createWithOptions(MQTTAsync *handle, const char *uri,
    const char *id, int type, void *store, MQTTAsync_createOptions *o)
{
    persistence = type;
    return __real_MQTTAsync_createWithOptions(handle, uri, id, type, store, o);
}

/* NOLINTNEXTLINE(readability-function-size): the type is Paho's */
int __wrap_MQTTAsync_send(MQTTAsync handle, const char *topic, int len,
    const void *payload, int qos, int retained, MQTTAsync_responseOptions *r)
{
    int rc =
        __real_MQTTAsync_send(handle, topic, len, payload, qos, retained, r);
    return mock_send_result != 0 ? mock_send_result : rc;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
ssize_t writev(int fd, const struct iovec *parts, int count)
{
    if (is_failing)
        (void)shutdown(fd, SHUT_WR);
    return has_guard ? postbag_paho_writev(fd, parts, count)
                     : syscall(SYS_writev, fd, parts, count);
}

static int set_up(void **state)
{
    mock_version = NULL;
    mock_send_result = 0;
    has_guard = is_failing = double_frees = 0;
    return rig_set_up(state);
}

/* NOLINTNEXTLINE(readability-non-const-parameter): the type is Paho's */
static void on_trace(enum MQTTASYNC_TRACE_LEVELS level, char *line)
{
    (void)level;
    double_frees += strstr(line, "Failed to remove heap item") != NULL;
}

static void expect_no_double_free(struct rig *rig, uint32_t mqtt_version)
{
    rig->config.mqtt_version = mqtt_version;
    rig_up(rig);
    MQTTAsync_setTraceCallback(on_trace);
    is_failing = 1;
    assert_int_equal(rig_send(rig, "x", 0), POSTBAG_OK);
    assert_true(recorder_wait(&rig->r, &rig->r.losts, 1));
    rig_disconnect(rig, 1);
    assert_int_equal(rig->r.settled, 1);
    assert_int_equal(double_frees, 0);
    is_failing = 0;
    rig_up(rig);
    rig_settle(rig, "y", 1, POSTBAG_OK, 0);
}

CASE(test_failed_write_is_harmless_with_mqtt_5)
{
    expect_no_double_free(*state, 5);
}

CASE(test_failed_write_is_harmless_with_mqtt_3_1_1)
{
    expect_no_double_free(*state, 4);
}

/* Paho counts its allocations, unless it was built with PAHO_HIGH_PERFORMANCE. */
extern size_t *Heap_get_info(void) __attribute__((weak));

static size_t pahos_heap(void)
{
    return Heap_get_info == NULL ? 0 : *Heap_get_info();
}

static int send_value(struct rig *rig)
{
    const struct postbag_frame f = {
        .topic = "rig/live", .payload = "value", .payload_len = 5};
    return rig->transport->ops->send_qos0(rig->transport, &f);
}

static void expect_value_is_freed_once(struct rig *rig, uint32_t mqtt_version)
{
    size_t heap[3];
    rig->config.mqtt_version = mqtt_version;
    for (unsigned i = 0; i < 3; i++) {
        rig_up(rig);
        MQTTAsync_setTraceCallback(on_trace);
        assert_int_equal(send_value(rig), POSTBAG_OK);
        assert_true(broker_wait(rig->broker, "qos=0", i + 1));
        is_failing = 1;
        assert_int_equal(send_value(rig), POSTBAG_OK);
        assert_true(recorder_wait(&rig->r, &rig->r.losts, i + 1));
        rig_disconnect(rig, 1);
        is_failing = 0;
        heap[i] = pahos_heap();
    }
    assert_int_equal(heap[2], heap[1]);
    assert_int_equal(rig->r.settled, 0);
    assert_int_equal(double_frees, 0);
}

CASE(test_value_is_freed_once_after_a_failed_write_with_mqtt_5)
{
    expect_value_is_freed_once(*state, 5);
}

CASE(test_value_is_freed_once_after_a_failed_write_with_mqtt_3_1_1)
{
    expect_value_is_freed_once(*state, 4);
}

CASE(test_firmware_that_defines_writev_needs_no_store)
{
    has_guard = 1;
    expect_no_double_free(*state, 5);
    assert_int_equal(persistence, MQTTCLIENT_PERSISTENCE_NONE);
}

#ifdef POSTBAG_WITH_TLS
CASE(test_tls_and_the_tunnel_need_no_store)
{
    struct rig *rig = *state;
    char uri[64];
    (void)snprintf(uri, sizeof(uri), "ws://127.0.0.1:%d", broker_free_port());
    rig->config.uri = uri;
    persistence = -1;
    rig_lost(rig);
    assert_int_equal(persistence, MQTTCLIENT_PERSISTENCE_NONE);
    rig_free(rig);
    *state = NULL;
    rig_up(tls_fake(state, (const char *const[]){"tls=server", NULL}));
    assert_int_equal(persistence, MQTTCLIENT_PERSISTENCE_NONE);
}
#endif

/* With a store, Paho 1.3.14 can run out of memory after it has queued a message.
   That message's PUBACK must not be taken for the next message's. */
CASE(test_lack_of_memory_after_queueing_ends_the_connection)
{
    struct rig *rig = rig_again(state, "hold=1");
    mock_version = "1.3.14";
    rig_up(rig);
    mock_send_result = PAHO_MEMORY_ERROR;
    assert_int_equal(rig_send(rig, "x", 0), POSTBAG_OK);
    assert_int_equal(rig_send(rig, "y", 1), POSTBAG_ELINK);
    rig_disconnect(rig, 1);
    assert_int_equal(rig->r.settled, 1);
}

static void count_warning(void *ctx, const struct postbag_log_line *line)
{
    if (line->level == POSTBAG_LOG_WARNING &&
        strstr(line->text, "postbag_paho_writev (paho.h)") != NULL)
        ++*(unsigned *)ctx;
}

static unsigned warnings_of_open(struct rig *rig, const char *uri)
{
    unsigned warnings = 0;
    struct postbag *postbag = NULL;
    const struct postbag_paho_config mqtt = {
        .struct_size = sizeof(mqtt), .uri = uri};
    struct postbag_config config = {
        .struct_size = sizeof(config),
        .db_path = broker_file(rig->broker, "gw.db"),
        .run_dir = "none",
        .port = postbag_linux_port(),
        .log = count_warning,
        .log_ctx = &warnings,
    };
    assert_int_equal(
        postbag_paho_new(&config.transport, &mqtt, NULL), POSTBAG_OK);
    assert_int_equal(postbag_open(&postbag, &config, NULL), POSTBAG_OK);
    postbag_close(postbag);
    return warnings;
}

CASE(test_faulty_version_gets_the_store_if_checked_and_otherwise_a_warning)
{
    static const struct {
        const char *version;
        unsigned has_store, warnings;
    } rows[] = {{"1.3.9", 0, 0}, {"1.3.10", 0, 0}, {"1.3.11", 1, 0},
        {"1.3.13-vendor", 0, 1}, {"1.3.16", 1, 0}, {"1.3.17", 0, 0},
        {"1.4.0", 0, 0}, {"unknown", 0, 1}};
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct rig *rig = rig_again(state, NULL);
        mock_version = rows[i].version;
        assert_int_equal(
            warnings_of_open(rig, rig->config.uri), rows[i].warnings);
        rig_up(rig);
        assert_int_equal(
            persistence == MQTTCLIENT_PERSISTENCE_USER, rows[i].has_store);
    }
}

CASE(test_unchecked_version_gets_no_warning_if_another_guard_applies)
{
    mock_version = "1.3.13-vendor";
#ifdef POSTBAG_WITH_TLS
    assert_int_equal(warnings_of_open(*state, "ssl://127.0.0.1:9"), 0);
    assert_int_equal(warnings_of_open(*state, "ws://127.0.0.1:9"), 0);
#endif
    has_guard = 1;
    assert_int_equal(warnings_of_open(*state, "tcp://127.0.0.1:9"), 0);
}

static void *overfill_pipe(void *fd)
{
    static char bytes[2 << 20];
    const struct iovec part = {.iov_base = bytes, .iov_len = sizeof(bytes)};
    while (postbag_paho_writev(*(int *)fd, &part, 1) > 0)
        continue;
    return NULL;
}

PLAIN_CASE(test_thread_that_blocks_in_writev_can_be_cancelled)
{
    static int ends[2];
    const struct timespec limit = {.tv_sec = time(NULL) + WAIT_S};
    pthread_t thread;
    void *result = NULL;
    assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
    assert_int_equal(pthread_create(&thread, NULL, overfill_pipe, &ends[1]), 0);
    struct pollfd begun = {.fd = ends[0], .events = POLLIN};
    assert_int_equal(poll(&begun, 1, WAIT_S * 1000), 1);
    assert_int_equal(pthread_cancel(thread), 0);
    assert_int_equal(pthread_timedjoin_np(thread, &result, &limit), 0);
    assert_ptr_equal(result, PTHREAD_CANCELED);
    (void)close(ends[0]);
    (void)close(ends[1]);
}

int main(void)
{
    return run_cases();
}
