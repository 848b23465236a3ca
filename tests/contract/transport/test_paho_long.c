/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/*
 * Tests for faults that appear only after many connections or many messages.
 *
 * POSTBAG_FULL=1 runs 500 connections of each kind and 12,000 bursts.
 */
#include <dirent.h>
#include <malloc.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "paho_rig.h"
#include "resources.h"
#include "unit.h"

#define CASE(name) CASE_WITH(NULL, rig_tear_down, name)

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define IS_SANITIZED 1
#else
#define IS_SANITIZED 0
#endif

static unsigned is_full;

static struct rig *begin(void **state, struct broker *b)
{
    struct rig *rig = rig_new(b);
    *state = rig;
    return rig;
}

/* ---- connections --------------------------------------------------------- */

/* After this many cycles, the caches of libc, Paho and OpenSSL stop growing. */
static unsigned warm_cycles(void)
{
    return is_full ? 100 : 10;
}

static unsigned all_cycles(void)
{
    return is_full ? 500 : 40;
}

static unsigned count_descriptors(void)
{
    unsigned count = 0;
    DIR *dir = opendir("/proc/self/fd");
    assert_non_null(dir);
    while (readdir(dir) != NULL)
        count++;
    (void)closedir(dir);
    return count;
}

/* Returns the size of the resident memory, excluding mapped files. Mapped files
   would distort the leak check: the first use of a rare code path maps 64 KiB of
   code, which is more than the whole test may leak. */
static long resident_bytes(void)
{
    long pages = 0;
    long shared = 0;
    FILE *f = fopen("/proc/self/statm", "re");
    assert_non_null(f);
    assert_int_equal(fscanf(f, "%*d %ld %ld", &pages, &shared), 2);
    (void)fclose(f);
    return (pages - shared) * sysconf(_SC_PAGESIZE);
}

/* Connects, sends one message and ends the connection. */
static void cycle(struct rig *rig, unsigned i, unsigned is_cut_by_broker)
{
    unsigned losts = rig->r.losts;
    memset(rig->r.outcomes, 0, sizeof(rig->r.outcomes[0]));
    rig_up(rig);
    rig_settle(rig, "x", 0, POSTBAG_OK, 0);
    if (is_cut_by_broker) {
        broker_tell(rig->broker, "cut");
        assert_true(recorder_wait(&rig->r, &rig->r.losts, losts + 1));
    }
    rig_disconnect(rig, i % 2 == 0);
}

/*
 * The number of bytes by which memory may grow per connection.
 *
 * Paho's build with TLS leaks 56 bytes in OpenSSL each time it initializes, even
 * for plain TCP. Its build without TLS leaks nothing (see the port's README.md).
 * Beyond that leak, the limits allow for heap fragmentation.
 */
#ifdef POSTBAG_WITH_TLS
enum { TCP_MOST = 128, TLS_MOST = 800 };
#else
enum { TCP_MOST = 64 };
#endif

static void run_cycles(
    struct rig *rig, unsigned is_cut_by_broker, long most_growth)
{
    unsigned count = all_cycles();
    unsigned descriptors = 0;
    unsigned threads = resources_threads();
    long resident = 0;
    for (unsigned i = 0; i < count; i++) {
        if (i == warm_cycles()) {
            descriptors = count_descriptors();
            resident = resident_bytes();
        }
        cycle(rig, i, is_cut_by_broker);
        /* Wait for Paho's threads to end, because Paho does not join them. If the
           old threads were still running, the next connection's threads would need
           new stacks and malloc arenas. That would look like a leak. */
        assert_true(resources_wait_threads(threads));
    }
    long growth = (resident_bytes() - resident) / (long)(count - warm_cycles());
    (void)printf("%u cycles: %u descriptors, %ld bytes resident more a cycle\n",
        count, descriptors, growth);
    assert_int_equal(count_descriptors(), descriptors);
    assert_int_equal(rig->r.late, 0);
    /* Check the memory growth only in the long run (POSTBAG_FULL=1), because in a
       short run one page would distort the average.  Skip the check under a
       sanitizer, because a sanitizer retains freed memory. */
    if (is_full && !IS_SANITIZED)
        assert_true(growth < most_growth);
}

CASE(test_repeated_connection_resets_leak_nothing)
{
    run_cycles(begin(state, broker_start_fake(NULL)), 1, TCP_MOST);
}

#ifdef POSTBAG_WITH_TLS
/* Both the broker and the client present a certificate. */
CASE(test_repeated_tls_connections_leak_nothing)
{
    static const struct broker_options tls = {
        .tls = 1,
        .config = "require_certificate true\n",
    };
    char ca[256];
    char cert[256];
    char key[256];
    struct rig *rig = begin(state, broker_start_mosquitto(&tls));
    (void)snprintf(ca, sizeof(ca), "%s", broker_file(rig->broker, "ca.pem"));
    (void)snprintf(
        cert, sizeof(cert), "%s", broker_file(rig->broker, "client.pem"));
    (void)snprintf(
        key, sizeof(key), "%s", broker_file(rig->broker, "client.key"));
    rig->config.ca_file = ca;
    rig->config.cert_file = cert;
    rig->config.key_file = key;
    run_cycles(rig, 0, TLS_MOST);
}
#endif

/* ---- messages ------------------------------------------------------------ */

/* Sends more messages than there are packet ids (65535), so Paho must reuse
   ids.  Each message must still settle exactly once. */
CASE(test_each_message_settles_once_when_packet_ids_are_reused)
{
    enum { MESSAGES = 70000, WINDOW = 500 };
    static const struct broker_options all_at_once = {
        .config = "max_inflight_messages 0\nlog_type none\nlog_type debug\n",
    };
    struct rig *rig = begin(state, broker_start_mosquitto(&all_at_once));
    rig_up(rig);
    for (uint32_t i = 0; i < MESSAGES; i++) {
        if (i >= WINDOW)
            assert_true(
                recorder_wait(&rig->r, &rig->r.settled, i - WINDOW + 1));
        assert_int_equal(rig_send(rig, "x", i), POSTBAG_OK);
    }
    assert_true(recorder_wait(&rig->r, &rig->r.settled, MESSAGES));
    rig_disconnect(rig, 0);
    assert_int_equal(rig->r.settled, MESSAGES);
    for (uint32_t i = 0; i < RECORDER_TOKENS; i++) {
        assert_int_equal(rig->r.outcomes[i].count,
            MESSAGES / RECORDER_TOKENS + (i < MESSAGES % RECORDER_TOKENS));
        assert_int_equal(rig->r.outcomes[i].err, POSTBAG_OK);
    }
    assert_int_equal(broker_count(rig->broker, "PUBLISH from rig"), MESSAGES);
    assert_int_equal(broker_count(rig->broker, ", m1, "), 2);
}

static double seconds(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* Paho's sending thread may miss the wakeup for a queued message.  The thread
   must then find that message when it checks its queue again, a second later. */
CASE(test_sending_continues_if_the_paho_thread_misses_a_wakeup)
{
    enum { BURST = 3 };
    unsigned bursts = is_full ? 12000 : 500;
    double longest = 0;
    struct rig *rig = begin(state, broker_start_fake(NULL));
    rig_up(rig);
    for (unsigned i = 0; i < bursts; i++) {
        double begun = seconds();
        for (uint32_t n = 0; n < BURST; n++)
            assert_int_equal(rig_send(rig, "x", n), POSTBAG_OK);
        assert_true(recorder_wait(&rig->r, &rig->r.settled, (i + 1) * BURST));
        if (seconds() - begun > longest)
            longest = seconds() - begun;
    }
    (void)printf("%u bursts, the longest took %.3f s\n", bursts, longest);
    assert_int_equal(rig->r.losts, 0);
}

int main(void)
{
    const char *full = getenv("POSTBAG_FULL");
#ifdef M_ARENA_MAX
    /* Allow only one malloc arena.  Otherwise the number of arenas, and so the
       measured memory, would depend on the machine's load. */
    (void)mallopt(M_ARENA_MAX, 1);
#endif
    is_full = full != NULL && strcmp(full, "1") == 0;
    resources_begin();
    rig_start_paho();
    return run_cases();
}
