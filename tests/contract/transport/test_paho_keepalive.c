/* SPDX-License-Identifier: MIT */
/* Tests the choice of the keep alive.  TCP's statistics and Paho's version are
   mocks, so that no test needs a slow link or a long wait. */
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "paho_rig.h"
#include "unit.h"

#define CASE(name) CASE_WITH(set_up, rig_tear_down, name)

static const char *mock_version;
static _Atomic uint32_t mock_trip_s, mock_silence_s;

__typeof__(postbag_paho_version) __wrap_postbag_paho_version;
const char *__wrap_postbag_paho_version(unsigned *is_high_performance)
{
    if (is_high_performance != NULL)
        *is_high_performance = 0;
    return mock_version;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name) */
int getsockopt(int fd, int level, int name, void *value, socklen_t *len)
{
    int rc = (int)syscall(SYS_getsockopt, fd, level, name, value, len);
    if (rc == 0 && level == IPPROTO_TCP && name == TCP_INFO) {
        struct tcp_info *tcp = value;
        tcp->tcpi_rtt += mock_trip_s * 1000000;
        tcp->tcpi_last_data_recv += mock_silence_s * 1000;
    }
    return rc;
}

static int set_up(void **state)
{
    mock_version = "1.3.12";
    mock_trip_s = mock_silence_s = 0;
    return rig_set_up(state);
}

/* Makes one attempt with MQTT 3.1.1 on a slow link, and asserts its keep alive.
   The broker answers with the CONNACK code `refusal`, or accepts if that is "". */
static void attempt(struct rig *rig, const char *keepalive, const char *refusal)
{
    size_t before = broker_count(rig->broker, keepalive);
    mock_trip_s = 4;
    rig->config.mqtt_version = 4;
    broker_tell(rig->broker, "set refuse=%s", refusal);
    if (refusal[0] == '\0')
        rig_up(rig);
    else
        rig_lost(rig);
    rig_disconnect(rig, 0);
    assert_int_equal(broker_count(rig->broker, keepalive), before + 1);
}

CASE(test_keep_alive_grows_again_after_each_outage_or_failed_login)
{
    static const char *const codes[] = {"3", "4", "5"};
    attempt(*state, "keepalive=60", "");
    for (size_t i = 0; i < 3; i++) {
        attempt(*state, "keepalive=240", codes[i]);
        attempt(*state, "keepalive=60", codes[i]);
        attempt(*state, "keepalive=60", codes[i]);
        attempt(*state, "keepalive=60", "");
        attempt(*state, "keepalive=240", "");
    }
}

static void expect_pinned_after(struct rig *rig, int refusals, const char *code)
{
    for (int i = 0; i < refusals; i++) {
        attempt(rig, "keepalive=60", "");
        attempt(rig, "keepalive=240", code);
    }
    attempt(rig, "keepalive=60", "");
    attempt(rig, "keepalive=60", "");
}

CASE(test_mosquittos_code_for_a_long_keep_alive_pins_it_at_once)
{
    expect_pinned_after(*state, 1, "2");
}

CASE(test_keep_alive_is_pinned_if_only_the_long_one_is_refused_three_times)
{
    expect_pinned_after(*state, 3, "3");
}

/* Returns whether the transport blames the network for a connection that was reset
   after this much silence. */
static unsigned is_outage(void **state, const char *setting, uint32_t silence_s)
{
    struct rig *rig = rig_again(state, setting);
    struct postbag_path path = {0};
    mock_silence_s = silence_s;
    rig_up(rig);
    broker_tell(rig->broker, "cut");
    assert_true(recorder_wait(&rig->r, &rig->r.losts, 1));
    rig->transport->ops->inspect(rig->transport, &path);
    return path.is_outage;
}

CASE(test_silence_is_judged_by_the_keep_alive_that_paho_uses)
{
    assert_true(is_outage(state, "keepalive=300", 100));
    mock_version = "1.3.14";
    assert_true(is_outage(state, NULL, 100));
    assert_false(is_outage(state, "keepalive=300", 100));
    assert_true(is_outage(state, "keepalive=300", 450));
    assert_false(is_outage(state, "keepalive=0", 450));
}

int main(void)
{
    return run_cases();
}
