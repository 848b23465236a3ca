/* SPDX-License-Identifier: MIT */
/* ctest: prove */
/*
 * Simulates a year of an unattended device on a small disk.  The seed determines
 * the traffic, and the order and length of the faults.  The clock jumps ahead
 * between bursts of traffic.  Usage: unit_test_year [SEED [MIB]]
 */
#include "device.h"

enum fault {
    OUTAGE,
    WRONG_ACL,
    STOPPED_RELAY,
    ABSENT_CONSUMER,
    BAD_COMMANDS,
    LARGE_REPLIES,
    FAULTS
};
#define HAS(faults, fault) (((faults) >> (fault)&1) != 0)

static unsigned long seed = 1;
static int mib = 8;
static uint64_t generator;
static int day, refusals;
/* Indexed by seq.  Marks the messages that must be delivered: they have no TTL and
 * no coalesce value, and the broker always allows their topic. */
static char must_arrive[MAX_SEQ];

static int draw(int below)
{
    generator = generator * 6364136223846793005u + 1442695040888963407u;
    return (int)((generator >> 33) % (unsigned)below);
}

static size_t draw_size(void)
{
    static const size_t sizes[] = {65, 2100, 9000, 40000, 60000};

    return sizes[draw(5)];
}

static void put_something(void)
{
    struct postbag_message m = {.topic = "data", .payload_len = draw_size()};
    int kind = draw(8);
    char sql[100];

    m.ttl_ms = kind == 1 ? (int64_t)(1 + draw(5)) * DAY_S * 1000 : 0;
    m.coalesce = kind == 2 ? "state" : NULL;
    m.key = kind == 3 ? "meter" : NULL;
    if (kind == 4)
        m.topic = "event";
    (void)snprintf(sql, sizeof(sql),
        "INSERT INTO outbox(topic, payload) VALUES ('data', zeroblob(%zu))",
        m.payload_len);
    if (kind == 0 ? !try_sql(sql) : put(m) != POSTBAG_OK)
        refusals++;
    else if (kind == 4 && dev.options.overflow == NULL)
        must_arrive[query("SELECT max(seq) FROM outbox")] = 1;
}

static void send_commands(unsigned faults)
{
    dev.reply_bytes = HAS(faults, LARGE_REPLIES) ? draw_size() : 100;
    if (HAS(faults, BAD_COMMANDS))
        (void)deliver("cmd", 0, (int)draw_size());
    if (HAS(faults, ABSENT_CONSUMER))
        (void)send_command("pull", (int)draw_size());
    if (HAS(faults, LARGE_REPLIES) || draw(8) == 0)
        (void)send_command("cmd", 100);
    work();
}

static void assert_at_most(int percent, const char *sql)
{
    if (query(sql) > (int64_t)mib * MIB * percent / 100)
        fail_msg("day %d: %s is %lld", day, sql, (long long)query(sql));
}

static void assert_bounds(void)
{
    assert_at_most(75,
        "SELECT total(length(payload)) FROM outbox_held WHERE state <> 'dead'");
    assert_at_most(67, "SELECT open_bytes FROM inbox_sum");
    assert_at_most(2, "SELECT sum(pgsize) FROM dbstat WHERE name IN "
                      "('outbox_meta', 'outbox_lost',"
                      " 'outbox_sum', 'outbox_acks', 'outbox_late', "
                      "'outbox_seen', 'inbox_key')");
    if (dev.engine == NULL || put_bulk(0) == POSTBAG_OK)
        return;
    /* The disk is full.  By now, the engine must have freed space by deleting most
     * dead messages, dead commands and stored replies. */
    assert_at_most(13, "SELECT sum(dead_bytes) FROM outbox_cursor");
    assert_at_most(
        13, "SELECT total(length(payload)) FROM inbox WHERE state = 'dead'");
    assert_at_most(3, "SELECT total(length(result)) FROM inbox");
}

/* Simulates one day of traffic.  During a fault, the traffic is enough to fill the
 * disk in about two weeks. */
static void simulate_day(unsigned faults)
{
    day++;
    sim_pass_ms(&dev.sim, (int64_t)DAY_S * 1000);
    run_ms(2000);
    for (int i = 0; i < (faults == 0 ? 2 : 3 * mib); i++) {
        put_something();
        send_commands(faults);
        run_ms(100);
    }
    run_ms(6000);
    if (put_alarm() == POSTBAG_OK)
        must_arrive[query("SELECT max(seq) FROM outbox")] = 1;
    else if (dev.engine != NULL)
        fail_msg("day %d, faults %x: %s", day, faults,
            postbag_writer_fault(dev.writer)->text);
}

static void simulate(unsigned faults, int days)
{
    if (HAS(faults, OUTAGE))
        go_offline();
    else
        dev.is_offline = 0;
    dev.denied = HAS(faults, WRONG_ACL) ? "data" : NULL;
    if (HAS(faults, STOPPED_RELAY))
        stop_relay();
    for (int i = 0; i < days; i++)
        simulate_day(faults);
    run_ms(30000);
    assert_bounds();
    if (dev.engine == NULL)
        start_relay();
}

CASE_WITH(NULL, remove_device,
    test_year_of_faults_loses_no_message_that_must_be_delivered)
{
    generator = seed;
    make_device(mib, seed % 5 == 0);
    dev.options.keep_s = seed % 3 == 0 ? 30 * DAY_S : 0;
    dev.options.overflow = seed % 4 == 0 ? "drop_oldest" : NULL;
    start_relay();
    for (int first = draw(FAULTS); day < 365; first = (first + 1) % FAULTS) {
        unsigned faults = 1u << first;

        /* Run with one fault, and then with a second.  A random draw decides
         * whether the first fault continues during the second. */
        simulate(faults, 14 + draw(14));
        if (first == STOPPED_RELAY)
            assert_recovers();
        faults = draw(2) ? faults : 0;
        simulate(faults | 1u << draw(FAULTS), 7 + draw(14));
        assert_recovers();
        simulate(0, 14 + draw(21));
    }
    assert_recovers();
    assert_in_range(dev.commands - dev.replies, 0, lost("limit"));
    assert_int_equal(query("SELECT forgotten FROM inbox_sum"), 0);
    for (int seq = 0; seq < MAX_SEQ; seq++)
        assert_true(!must_arrive[seq] || dev.has[seq]);
    assert_true(refusals > 0); /* the disk was really full */
    print_message("seed %lu, %d MiB: %d arrived, %lld lost on record, %d "
                  "refused, %d commands, %lld MiB written\n",
        seed, mib, dev.received, (long long)lost("*"), refusals, dev.commands,
        (long long)disk.written_bytes / MIB);
}

int main(int argc, char **argv)
{
    if (argc > 1)
        seed = strtoul(argv[1], NULL, 10);
    if (argc > 2)
        mib = (int)strtol(argv[2], NULL, 10);
    install_limited_disk();
    return run_cases();
}
