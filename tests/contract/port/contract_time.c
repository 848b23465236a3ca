/* SPDX-License-Identifier: MIT */
/* Tests the port's function table, clocks, random numbers and ids against the
   promises of port.h. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "contract_groups.h"
#include "contract_support.h"

#define IDS 20000

PLAIN_CASE(test_port_has_all_required_functions)
{
    assert_true(port->struct_size >= sizeof(struct postbag_port));
    assert_true(port->wall_ms && port->mono_us && port->boot_id);
    assert_true(port->random && port->uuid);
    assert_true(port->wake_new && port->wake_free && port->wake && port->wait);
    assert_true(port->gate_new && port->gate_free);
    assert_true(port->gate_enter && port->gate_leave);
    assert_true(port->lock_file && port->unlock_file);
    assert_true(port->replace_file && port->storage_check);
    assert_true(!port->thread_start == !port->thread_join);
}

PLAIN_CASE(test_monotonic_clock_never_goes_back)
{
    int64_t last = now_us();
    int i;

    for (i = 0; i < 200000; i++) {
        int64_t now = now_us();

        assert_true(now >= last);
        last = now;
    }
}

/* Compares the monotonic clock with the CPU time of a busy loop. */
PLAIN_CASE(test_monotonic_clock_counts_microseconds)
{
    const clock_t busy = CLOCKS_PER_SEC / 20;
    int64_t from_us = now_us();
    clock_t from = clock();
    int64_t took_us;

    while (clock() - from < busy)
        ;
    took_us = now_us() - from_us;
    assert_true(took_us >= 49000);
    assert_true(took_us < (int64_t)PATIENCE_MS * 1000);
}

PLAIN_CASE(test_wall_clock_returns_unix_time)
{
    int64_t before_s = time(NULL);
    int64_t wall_ms = port->wall_ms(port->ctx);

    assert_true(wall_ms / 1000 >= before_s - 1);
    assert_true(wall_ms / 1000 <= (int64_t)time(NULL) + 1);
}

PLAIN_CASE(test_boot_id_is_the_same_when_read_twice)
{
    const uint8_t nothing[16] = {0};
    uint8_t first[16] = {0};
    uint8_t second[16] = {0};

    assert_int_equal(port->boot_id(port->ctx, first), POSTBAG_OK);
    assert_int_equal(port->boot_id(port->ctx, second), POSTBAG_OK);
    assert_memory_equal(first, second, sizeof(first));
    assert_memory_not_equal(first, nothing, sizeof(first));
}

/* The kernel may deliver 4 KiB of random bytes in several parts.  The port must
   still fill the whole buffer. */
PLAIN_CASE(test_large_buffer_is_filled_completely_with_random_bytes)
{
    const uint8_t nothing[16] = {0};
    uint8_t buf[4096 + 1] = {0};
    size_t at;

    assert_int_equal(port->random(port->ctx, buf, 4096), POSTBAG_OK);
    for (at = 0; at < 4096; at += sizeof(nothing))
        assert_memory_not_equal(buf + at, nothing, sizeof(nothing));
    assert_int_equal(buf[4096], 0);
}

PLAIN_CASE(test_two_requests_for_random_bytes_give_different_results)
{
    uint8_t first[16];
    uint8_t second[16];

    assert_int_equal(port->random(port->ctx, first, 16), POSTBAG_OK);
    assert_int_equal(port->random(port->ctx, second, 16), POSTBAG_OK);
    assert_memory_not_equal(first, second, 16);
    assert_int_equal(port->random(port->ctx, first, 0), POSTBAG_OK);
}

static int compare_ids(const void *a, const void *b)
{
    return memcmp(a, b, 16);
}

PLAIN_CASE(test_uuid_values_are_distinct_and_version_4)
{
    uint8_t(*ids)[16] = malloc(IDS * sizeof(*ids));
    size_t i;

    assert_non_null(ids);
    for (i = 0; i < IDS; i++) {
        assert_int_equal(port->uuid(port->ctx, ids[i]), POSTBAG_OK);
        assert_int_equal(ids[i][6] >> 4, 4);
        assert_int_equal(ids[i][8] >> 6, 2);
    }
    qsort(ids, IDS, sizeof(*ids), compare_ids);
    for (i = 1; i < IDS; i++)
        assert_memory_not_equal(ids[i - 1], ids[i], 16);
    free(ids);
}

int run_time_contract(void)
{
    return run_case_group("port: time and ids", NULL, NULL);
}
