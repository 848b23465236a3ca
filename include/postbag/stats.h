/* SPDX-License-Identifier: MIT */
/*
 * Figures for monitoring.  What a relay has done since it was opened, only it
 * knows: postbag_stats, and for other processes its live state file.
 * What waits, the database knows: postbag_admin_status and
 * postbag_admin_database (admin.h), and the two functions at the end of this.
 * The command postbag metrics prints all of them for Prometheus.
 */
#ifndef POSTBAG_STATS_H
#define POSTBAG_STATS_H

#include "postbag/admin.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- Of a relay -------------------------------------------------------- */

/* X(name, meaning): the numbers of struct postbag_stats, and their keys in the
 * live state.  What counts does so from postbag_open on, modulo 2^32. */
#define POSTBAG_STATS_MAP(X) \
    X(sent, "attempts: messages handed to the transport") \
    X(delivered, "attempts answered by a PUBACK of success") \
    X(refused_denied, "attempts refused as not authorized (0x87)") \
    X(refused_invalid, "attempts refused as what can never work") \
    X(refused_throttled, "attempts refused for their rate") \
    X(refused_other, "attempts refused otherwise") \
    X(unanswered, "attempts whose connection ended first") \
    X(dead_refused, "messages given up since the broker refused them") \
    X(dead_unsendable, "messages given up as malformed, too large or poison") \
    X(in_flight, "messages sent and not settled") \
    X(connected, "1: the outbound connection is up") \
    X(since_s, "seconds since boot at which that last changed") \
    X(connects, "outbound connections that came up") \
    X(lost_network, "tries and connections ended by the network, or TLS") \
    X(lost_refused, "those ended by a CONNACK or DISCONNECT of the broker") \
    X(lost_timeout, "those ended by us, for want of a usable answer") \
    X(mqtt_version, "of the last connection: 5, or 4 for 3.1.1; 0: none yet") \
    X(receive_max, "its Receive Maximum; 0: the broker named none") \
    X(max_packet, "its Maximum Packet Size in bytes, likewise") \
    X(keepalive_s, "its Server Keep Alive, likewise") \
    X(takeovers, "leases taken from an owner that had not ended in order") \
    X(takeover_s, "seconds since boot at the last of them") \
    X(accepted, "commands stored") \
    X(duplicates, "commands that came again") \
    X(conflicts, "ids of commands that came again with other content") \
    X(nacks, "commands that could not be stored and were not acknowledged") \
    X(bulk_waits, "1: the window for bulk is closed (bulk.h)") \
    X(bulk_began_s, "seconds since boot at which it last opened; 0: never")

/* X(name, kind, severity, meaning): what can go wrong in a running relay.  Each
 * is a struct postbag_problem in struct postbag_stats and a key of the live
 * state.  New rows go at the end.
 *   kind      COUNTER: how often it happened; STATE: how many there are now
 *   severity  what postbag check reports while a STATE is not 0, and for
 *             POSTBAG_PROBLEM_RECENT_S after a COUNTER rose: OK (nothing),
 *             WARNING or CRITICAL */
#define POSTBAG_PROBLEM_MAP(X) \
    X(no_subscribers, COUNTER, OK, \
        "Messages that the broker accepted but had no subscriber for") \
    X(unsolicited, COUNTER, OK, \
        "Messages dropped because no subscription asked for them") \
    X(filters_refused, STATE, CRITICAL, \
        "Topic filters that the broker refused") \
    X(filters_qos0, STATE, WARNING, \
        "Topic filters granted at QoS 0 only, which can lose commands") \
    X(qos0_lost, COUNTER, CRITICAL, \
        "QoS 0 commands lost because they could not be stored") \
    X(sessions_lost, COUNTER, WARNING, \
        "Inbound sessions that the broker lost, with any commands in them") \
    X(session_shortened, STATE, OK, \
        "Inbound sessions that the broker keeps for less time than asked") \
    X(commands_expired, COUNTER, OK, \
        "Commands that expired before they could be handled") \
    X(feedback_loops, COUNTER, WARNING, \
        "Commands set aside to end a feedback loop of our own output") \
    X(housekeeping_failing, STATE, CRITICAL, \
        "Databases whose checkpoints or purges fail (see the log)") \
    X(database_changes, COUNTER, WARNING, \
        "Restores or other changes of the database under the relay") \
    X(database_damage, STATE, CRITICAL, \
        "Repairs of damage since the database was last vacuumed") \
    X(commands_blocked, STATE, WARNING, \
        "Commands that cannot be stored now and wait, here or at the broker")

#define POSTBAG_PROBLEM_RECENT_S 900

/* The value of one row of POSTBAG_PROBLEM_MAP. */
struct postbag_problem {
    uint32_t count;
    uint32_t last_s; /* of a COUNTER: seconds since boot at which it rose */
};

/* X(name, meaning): the histograms, likewise. */
#define POSTBAG_HISTOGRAM_MAP(X) \
    X(put_to_puback, "From the put of a message to its PUBACK of success") \
    X(command_received_to_done, \
        "From the arrival of a command to the commit of its handler") \
    X(command_sent_to_done, \
        "The same from its attribute time, where both clocks were set")

/* Upper bounds of a histogram's buckets: from a broker on the same board to a
 * week offline. */
#define POSTBAG_BUCKET_BOUNDS_MS \
    5, 25, 100, 250, 1000, 5000, 30000, 300000, 3600000, 86400000, 604800000
/* Those, and one without a bound. */
#define POSTBAG_BUCKETS 12

/* How long things took.  Where the clocks cannot tell, as over a power-off
 * without a clock that is set: how long they took at least. */
struct postbag_histogram {
    uint64_t sum_ms;
    /* above the bound before, up to its own: not cumulative */
    uint32_t buckets[POSTBAG_BUCKETS];
};

/* One engine. */
struct postbag_stats {
    size_t struct_size;
#define POSTBAG_HISTOGRAM_FIELD(name, meaning) struct postbag_histogram name;
#define POSTBAG_STATS_FIELD(name, meaning) uint32_t name;
#define POSTBAG_PROBLEM_FIELD(name, kind, severity, meaning) \
    struct postbag_problem name;
    POSTBAG_HISTOGRAM_MAP(POSTBAG_HISTOGRAM_FIELD)
    POSTBAG_STATS_MAP(POSTBAG_STATS_FIELD)
    POSTBAG_PROBLEM_MAP(POSTBAG_PROBLEM_FIELD)
};

/**
 * What the engine has done, up to its last step at least.  The figures are read
 * one by one while it works: one may be ahead of another, and a sum behind.
 * @param out  struct_size is yours to set; the rest is filled
 * @return POSTBAG_OK, EINVAL (NULL), EVERSION
 * Thread: any, also in a handler or the log's callback.  Never blocks.
 */
POSTBAG_API POSTBAG_CHECK int postbag_stats(
    const struct postbag *p, struct postbag_stats *out);

/* ---- Of a database ----------------------------------------------------- */

/* One for each priority. */
#define POSTBAG_LANES 4

/* What the log holds of one destination. */
struct postbag_backlog {
    size_t struct_size;
    /* pending and pending_bytes of struct postbag_status, by priority */
    int64_t rows[POSTBAG_LANES];
    int64_t bytes[POSTBAG_LANES];
    /* How many numbers the oldest row of the log lies behind the cursor of
       priority 0: what a purge has left, or must leave (keep_s, keep_rows,
       slower destinations, up to 255 of the newest). */
    int64_t purge_lag;
    /* oldest_age_ms of struct postbag_status, but of priorities 1 to 3 */
    int64_t urgent_age_ms;
};

/**
 * What waits for a destination, lane by lane.
 * @param dest  NULL: "main"
 * @param out   struct_size is yours to set; the rest is filled
 * @return POSTBAG_OK, EVERSION, ENOTFOUND (no such destination); EBUSY, EIO,
 *         ENOSPC, ENOMEM, ECORRUPT
 * Thread: the admin's.  Blocks: on SQLite; urgent messages are counted row by
 * row, bulk costs nothing.
 */
POSTBAG_API POSTBAG_CHECK int postbag_admin_backlog(
    struct postbag_admin *a, const char *dest, struct postbag_backlog *out);

/* The commands of one consumer, by state. */
struct postbag_consumer {
    const char *name; /* borrowed for the call */
    int64_t due, deferred, done, dead, claimed;
    int64_t oldest_due_age_ms; /* since it arrived; 0: none is due */
};

/**
 * Call back for each consumer that the inbox has rows of, in the order of their
 * names.
 * @param each  must not use the admin; not 0 ends the walk
 * @return POSTBAG_OK, what each returned; EBUSY, EIO, ENOSPC, ENOMEM, ECORRUPT
 * Thread: the admin's.  Blocks: on SQLite and in each; the inbox is counted row
 * by row.
 */
POSTBAG_API POSTBAG_CHECK int postbag_admin_consumers(struct postbag_admin *a,
    int (*each)(void *ctx, const struct postbag_consumer *consumer), void *ctx);

#ifdef __cplusplus
}
#endif
#endif
