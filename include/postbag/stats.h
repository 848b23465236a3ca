/* SPDX-License-Identifier: MIT */
/**
 * @file
 * Monitoring: outbox pressure, a watchdog check, counters and backlog.
 *
 * An engine keeps its counters in memory.  Read them with postbag_stats().
 * Other processes can read them from the engine's live state file.
 *
 * The backlog is in the database.  Read it with the postbag_admin_* calls here
 * and in admin.h.  The rules in admin.h apply to all of those calls.
 *
 * `postbag metrics` prints the counters and the backlog for Prometheus.
 */
#ifndef POSTBAG_STATS_H
#define POSTBAG_STATS_H

#include "postbag/admin.h"

#ifdef __cplusplus
extern "C" {
#endif

/* ---- Pressure ---------------------------------------------------------- */

/**
 * How full the outbox is, compared with the options max_rows, max_bytes and
 * min_free_bytes.  The `*_fill` fields are in per mille, rounded down.  They
 * are 0 if there is no limit.
 *
 * rows_fill and bytes_fill reach 1000 at seven eighths of max_rows and max_bytes,
 * because priority 0 may use only that much.  Below 1000, these limits refuse no
 * put.  From 1000 on, only urgent puts are accepted, until the whole limit is
 * reached.
 */
struct postbag_pressure {
    size_t struct_size;
    /** Pending messages of the slowest destination, excluding held ones. */
    int64_t rows;
    int64_t bytes; /**< the size of their topics and payloads */
    /** The option max_rows, as stored in the database; 0: no limit. */
    int64_t max_rows;
    /** The option max_bytes, as stored in the database; 0: no limit. */
    int64_t max_bytes;
    int64_t rows_fill;
    int64_t bytes_fill;
    /** The age of the oldest pending message, or 0 if there is none.  It is
        measured by the monotonic clock if postbag_put() wrote the message in
        this boot, and otherwise by the wall clock. */
    int64_t oldest_age_ms;
    /** The space for new rows, or -1 if unknown.  Normally this is the disk space
        that an unprivileged process may use, plus the database's free pages.

        A copy-on-write file system needs disk space even to reuse a free page.
        On such a file system, the value is the usable disk space minus a safety
        margin.  That margin shrinks as the database gains free pages.  For example,
        3 MiB of free pages shrink a margin of 4 MiB to 1 MiB.  With 4 MiB of free
        pages or more, nothing is subtracted. */
    int64_t free_bytes;
    int64_t size_bytes; /**< the total size of the file system */
    /** The option min_free_bytes, as stored in the database. */
    int64_t min_free_bytes;
    /** 1000 * (min_free_bytes + reserve) / free_bytes.  The reserve is up to
        1 MiB of space that is kept for urgent messages. */
    int64_t free_fill;
};

/**
 * Measure how full the outbox is, so that you can shed load before puts are
 * refused.  Costs about as much as a put, at any backlog.  Works inside or
 * outside a transaction, and counts your uncommitted puts.
 * @return POSTBAG_OK, EINVAL (out is NULL), EVERSION, EBUSY, EIO, ENOSPC,
 *         ENOMEM, ECORRUPT
 */
POSTBAG_API POSTBAG_CHECK int postbag_pressure(
    struct postbag_writer *w, struct postbag_pressure *out);

/**
 * Levels for postbag_config::on_pressure, in percent.  They apply to the
 * highest of rows_fill, bytes_fill and free_fill in struct postbag_pressure.
 * Those fields are in per mille, so level 80 means a fill of 800.  The callback
 * runs when the fill rises to a level, and again when it has fallen 5
 * percentage points below that level.
 */
enum postbag_pressure_level {
    POSTBAG_PRESSURE_NONE = 0,
    POSTBAG_PRESSURE_HALF = 50,
    POSTBAG_PRESSURE_HIGH = 80,
    POSTBAG_PRESSURE_CRITICAL = 95,
    POSTBAG_PRESSURE_FULL = 100 /**< only urgent puts may still fit */
};

/* ---- The engine -------------------------------------------------------- */

/**
 * Return how late the engine's thread is, for use in a watchdog.  The thread
 * runs in steps, and each step does the work that is due.  During a step, the
 * result is how long the step has been running.  Between steps, it is how long
 * the next step is overdue.
 *
 * Only this call reveals a step that hangs on storage.  A healthy step can be
 * slow too, so use a threshold of minutes.  This call misses a hung handler, so
 * feed a watchdog only if postbag_begin() succeeds too (docs/guides/c.md).
 * @return seconds; 0 if the thread is on time, no thread runs, or p is NULL
 * @note Any thread.  Does not block.
 */
POSTBAG_API uint32_t postbag_late_s(const struct postbag *p);

/**
 * Calls X(name, meaning) for each plain number in struct postbag_stats.  The
 * names are also keys in the file in which a relay reports its live state.
 * Counters start at postbag_open() and wrap at 2^32.
 */
#define POSTBAG_STATS_MAP(X) \
    X(sent, "attempts: messages handed to the transport") \
    X(delivered, "attempts acknowledged with success") \
    X(refused_denied, "attempts refused for their topic (0x87, 0x90)") \
    X(refused_invalid, "attempts refused as permanently invalid") \
    X(refused_throttled, "attempts refused by a rate limit") \
    X(refused_other, "attempts refused for other reasons") \
    X(unanswered, "attempts whose connection ended before the PUBACK") \
    X(dead_refused, "messages dead-lettered because the broker refused them") \
    X(dead_unsendable, "those dead as malformed, too large or poison") \
    X(in_flight, "messages sent and not settled") \
    X(connected, "1: the outbound connection is up") \
    X(since_s, "seconds since boot when that last changed") \
    X(connects, "successful outbound connects") \
    X(lost_network, "connects and connections ended by the network or TLS") \
    X(lost_refused, "those ended by the broker's CONNACK or DISCONNECT") \
    X(lost_timeout, "those ended by Postbag for lack of a usable answer") \
    X(mqtt_version, "of the last connection: 5, or 4 for 3.1.1; 0: none yet") \
    X(receive_max, "its Receive Maximum; 0: not given by the broker") \
    X(max_packet, "its Maximum Packet Size in bytes, or 0") \
    X(keepalive_s, "its Server Keep Alive, or 0") \
    X(takeovers, "leases taken from an owner that did not stop cleanly") \
    X(takeover_s, "seconds since boot at the last takeover") \
    X(accepted, "commands stored") \
    X(duplicates, "duplicate commands") \
    X(conflicts, "command IDs reused with other content") \
    X(nacks, "commands that could not be stored and were not acknowledged") \
    X(bulk_waits, "1: bulk is held back (bulk_hours, postbag_allow_bulk)") \
    X(bulk_began_s, "seconds since boot when bulk last resumed; 0: never")

/**
 * Calls X(name, kind, severity, meaning) for each problem that a running relay
 * can report.  Each problem is a struct postbag_problem in struct
 * postbag_stats, and a key in the relay's live state file.  Add new rows at the
 * end.
 * - kind: a COUNTER says how often the problem has happened.  A STATE says how
 *   many cases of it exist now.
 * - severity: OK, WARNING or CRITICAL, as reported by `postbag check`.  A STATE
 *   is reported while it is nonzero.  A COUNTER is reported for
 *   POSTBAG_PROBLEM_RECENT_S seconds after it last rose, or for longer if it is
 *   in #POSTBAG_LOSS_MAP.
 */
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
        "Connects at which the broker reported no session; commands may be " \
        "lost") \
    X(session_shortened, STATE, OK, \
        "Inbound sessions that the broker keeps for less time than asked") \
    X(commands_expired, COUNTER, OK, \
        "Commands that expired before they could be handled") \
    X(feedback_loops, COUNTER, WARNING, \
        "Commands set aside to end a feedback loop of our own output") \
    X(housekeeping_failing, STATE, CRITICAL, \
        "Databases whose checkpoints or purges fail (see the log)") \
    X(database_changes, COUNTER, WARNING, \
        "Restores or other outside changes of the database") \
    X(database_damage, STATE, CRITICAL, \
        "Repairs of damage since the last vacuum (copy the files before one)") \
    X(commands_blocked, STATE, WARNING, \
        "Commands that cannot be stored now and wait, here or at the broker") \
    X(commands_unmatched, COUNTER, WARNING, \
        "Commands dropped because no consumer's filter matches their topic") \
    X(receipts_unanswered, STATE, WARNING, \
        "Questions for receipts that no consumer has answered in receipt_s") \
    X(receipts_resent, COUNTER, OK, \
        "Messages sent again because the consumer lacked them") \
    X(receipts_lapsed, COUNTER, OK, \
        "Messages that the consumer lacked, but that had expired or were " \
        "replaced") \
    X(receipts_ignored, COUNTER, OK, \
        "Answers ignored as malformed, stale, repeated, oversized or foreign") \
    X(forwarded, COUNTER, OK, \
        "Messages from a local broker that were put into the outbox") \
    X(forward_duplicates, COUNTER, OK, \
        "Forwarded messages stored twice because the local PUBACK was lost") \
    X(forward_lost, COUNTER, CRITICAL, \
        "Messages to forward that could not be stored (see the log)") \
    X(forward_loops, COUNTER, WARNING, \
        "Our own messages that came back and were not forwarded") \
    X(forward_sessions_lost, COUNTER, WARNING, \
        "Connects for forwarding that did not continue the earlier session") \
    X(forwards_blocked, STATE, WARNING, \
        "Forwards that are disconnected, refused or waiting for room") \
    X(receipts_expired, COUNTER, WARNING, \
        "Messages that expired before the consumer had them (see lost ls)") \
    X(commands_overtaken, COUNTER, WARNING, \
        "Refused commands that the broker did not resend before newer ones") \
    X(forwarded_in, COUNTER, OK, \
        "Messages from the remote broker that were stored for a local one") \
    X(forward_repeats, COUNTER, WARNING, \
        "Seconds in which one forwarded message repeated as if in a loop") \
    X(replies_dropped, COUNTER, WARNING, \
        "Replies that could not be queued (see the log)") \
    X(limit_drops, COUNTER, WARNING, \
        "Messages or dead letters dropped by a limit (see lost ls)") \
    X(receipts_exempt, COUNTER, OK, \
        "Messages delivered without a receipt although receipts are on") \
    X(forward_guesses, COUNTER, WARNING, \
        "Retained values skipped as old, which may have been new messages") \
    X(transactions_damaged, STATE, CRITICAL, \
        "Firmware whose transactions fail because the database is damaged") \
    X(transactions_locked, STATE, CRITICAL, \
        "Firmware that has not got the write lock for minutes") \
    X(purged_early, COUNTER, OK, \
        "Delivered messages deleted before keep_s or keep_rows, to leave " \
        "room") \
    X(live_dropped, COUNTER, OK, \
        "Live values that were not sent, because the link was down, paused " \
        "or too slow") \
    X(second_sqlite, STATE, CRITICAL, \
        "Firmware with a second copy of SQLite, which can corrupt the " \
        "database (see the log)")

#define POSTBAG_PROBLEM_RECENT_S 900

/**
 * Calls X(name) for each problem that counts certain or possible losses.  The
 * database stores their totals in this order, and postbag_admin_losses() reads
 * them.  Each of these problems is reported for POSTBAG_LOSS_RECENT_S seconds
 * after its count last rose.
 */
#define POSTBAG_LOSS_MAP(X) \
    X(limit_drops) \
    X(qos0_lost) \
    X(sessions_lost) \
    X(database_changes) \
    X(commands_unmatched) \
    X(forward_lost) \
    X(forward_sessions_lost) \
    X(receipts_expired) X(replies_dropped) X(forward_guesses)

#define POSTBAG_LOSS_RECENT_S 86400

/**
 * Calls X(name, warning, critical) for each monitored value that is not in
 * #POSTBAG_PROBLEM_MAP.  `postbag check`, the metrics and the health message
 * watch these values.  A value is reported as a warning once it reaches
 * `warning`, and as critical once it reaches `critical`.  A threshold of 0 is
 * turned off.  Ages are in seconds, `wal` is in bytes and `pressure` is per
 * mille.  `certificate` is 1 during the client certificate's last 30 days or last
 * quarter, whichever is shorter, and 2 once it has expired.
 */
#define POSTBAG_FINDING_MAP(X) \
    X(database, 0, 1) \
    X(schema, 0, 1) \
    X(recreated, 1, 0) \
    X(wal, 16 << 20, 64 << 20) \
    X(pressure, 800, 1000) \
    X(room, 1, 0) \
    X(ram, 1, 0) \
    X(inbox, 1, 100) \
    X(command_age, 300, 3600) \
    X(replies, 300, 3600) \
    X(connection, 0, 1) \
    X(inbound, 0, 1) \
    X(stalled, 0, 1) \
    X(lease, 1, 0) \
    X(age, 300, 3600) \
    X(dead, 1, 100) \
    X(paused, 1, 0) \
    X(refused, 1, 0) X(unconfirmed, 300, 3600) X(certificate, 1, 2)

/** The value of one row of #POSTBAG_PROBLEM_MAP. */
struct postbag_problem {
    uint32_t count;
    /** When `count` last rose, in seconds since boot.  Applies to a row of kind
        COUNTER. */
    uint32_t last_s;
};

/** Calls X(name, meaning) for each histogram in struct postbag_stats and in the
    relay's live state file. */
#define POSTBAG_HISTOGRAM_MAP(X) \
    X(put_to_puback, "Time from the put of a message to its success PUBACK") \
    X(command_received_to_done, \
        "Time from the arrival of a command to the commit of its handler") \
    X(command_sent_to_done, \
        "Time from a command's time attribute to the commit of its handler, " \
        "if both clocks were set")

/** The upper bounds of the histogram buckets.  They range from the latency of a
    local broker to a week offline. */
#define POSTBAG_BUCKET_BOUNDS_MS \
    5, 25, 100, 250, 1000, 5000, 30000, 300000, 3600000, 86400000, 604800000
/** One bucket per bound, and an unbounded one. */
#define POSTBAG_BUCKETS 12

/**
 * A histogram of durations.  If a duration is unknown, as across a reboot
 * without a clock, a lower bound is recorded.
 */
struct postbag_histogram {
    uint64_t sum_ms;
    /** Each bucket counts the durations above the previous bound, up to and
        including its own.  The counts are not cumulative. */
    uint32_t buckets[POSTBAG_BUCKETS];
};

/** The figures of one engine.  It has a field for each row of
    #POSTBAG_HISTOGRAM_MAP, #POSTBAG_STATS_MAP and #POSTBAG_PROBLEM_MAP. */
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
 * Read the engine's statistics.  Each value is at least as recent as the engine's
 * last step.  The values are read one by one while the engine runs, so they may
 * be slightly inconsistent with each other.
 * @return POSTBAG_OK, EINVAL (NULL), EVERSION
 * @note Any thread, also in a handler or the log callback.  Does not block.
 */
POSTBAG_API POSTBAG_CHECK int postbag_stats(
    const struct postbag *p, struct postbag_stats *out);

/** Names a row of #POSTBAG_PROBLEM_MAP, as in POSTBAG_PROBLEM_forwarded. */
enum postbag_problem_id {
#define POSTBAG_PROBLEM_ID(name, kind, severity, meaning) \
    POSTBAG_PROBLEM_##name,
    POSTBAG_PROBLEM_MAP(POSTBAG_PROBLEM_ID)
#undef POSTBAG_PROBLEM_ID
};

/**
 * Change the count of a problem in the engine's statistics.  Use this to report
 * problems that occur outside the engine.  For example, `postbag relay` reports
 * forwarding problems this way.  An unknown id is ignored.
 * @param change  1 when a case of the problem occurs.  -1 when a case ends, if the
 *                problem is of kind STATE in #POSTBAG_PROBLEM_MAP.
 * @note Any thread.  Does not block.
 */
POSTBAG_API void postbag_problem_add(
    struct postbag *p, enum postbag_problem_id id, int change);

/**
 * Return 1 if the engine's thread held the lease of its destination after its
 * last step; 0 while it stands by or does not run.
 * @note Any thread.  Does not block.
 */
POSTBAG_API int postbag_is_owner(const struct postbag *p);

/* ---- The database ------------------------------------------------------ */

/** One lane per priority. */
#define POSTBAG_LANES 4

/** The backlog of one destination. */
struct postbag_backlog {
    size_t struct_size;
    int64_t rows[POSTBAG_LANES]; /**< pending messages, by priority */
    /** Their topic and payload bytes, by priority. */
    int64_t bytes[POSTBAG_LANES];
    /** An estimate of how many settled rows are still stored.  It is based on the
        cursor of priority 0.  For example, if the oldest stored row has seq 101 and
        that cursor is at 150, the estimate is 50.

        The purge deletes settled rows, but skips those that option keep_s, option
        keep_rows or a slower destination still needs.  It also leaves up to 255 of
        the newest rows. */
    int64_t purge_lag;
    /** The age of the oldest waiting message of priority 1 to 3, measured like
        postbag_status::oldest_age_ms. */
    int64_t urgent_age_ms;
};

/**
 * Read a destination's backlog by lane.  The call scans the urgent messages,
 * but counts the bulk messages without a scan.
 * @return POSTBAG_OK, ENOTFOUND (unknown destination), EVERSION, EBUSY, EIO,
 *         ENOSPC, ENOMEM, ECORRUPT
 */
POSTBAG_API POSTBAG_CHECK int postbag_admin_backlog(
    struct postbag_admin *a, const char *dest, struct postbag_backlog *out);

/**
 * Read a destination's stored totals for the problems in #POSTBAG_LOSS_MAP.
 * The totals include earlier runs of the relay.  An engine saves them within
 * about a minute of a loss.  The other fields of `out` are 0.
 *
 * Each problem's `last_s` is the time of its last loss, in seconds since this
 * boot.  For a loss before this boot, that time is negative and wraps around.
 * In both cases, you get the age of the loss if you subtract `last_s` from the
 * current seconds since boot, in uint32_t arithmetic.
 * @return POSTBAG_OK, EINVAL (NULL), EVERSION, EBUSY, EIO, ENOSPC, ENOMEM,
 *         ECORRUPT
 */
POSTBAG_API POSTBAG_CHECK int postbag_admin_losses(
    struct postbag_admin *a, const char *dest, struct postbag_stats *out);

/** The commands of one consumer, by state. */
struct postbag_consumer {
    const char *name;
    int64_t due, deferred, done, dead, claimed;
    /** Time since the oldest due command arrived; 0 if none is due. */
    int64_t oldest_due_age_ms;
};

/**
 * Call `each` once for every consumer that has rows in the inbox, in the order of
 * the consumers' names.  This function scans the inbox.
 * @return POSTBAG_OK, EBUSY, EIO, ENOSPC, ENOMEM, ECORRUPT
 */
POSTBAG_API POSTBAG_CHECK int postbag_admin_consumers(struct postbag_admin *a,
    int (*each)(void *ctx, const struct postbag_consumer *consumer), void *ctx);

/**
 * Check whether a consumer is known.  It is known if it has inbox rows, or if
 * its name is saved in the database.  At each start, an engine saves the names of
 * its consumers, and replaces the earlier list for its destination.  An engine
 * without consumers leaves that list as it is.
 * @return POSTBAG_OK, ENOTFOUND (the fault lists the known ones), EINVAL
 *         (NULL), EBUSY, EIO, ENOSPC, ENOMEM, ECORRUPT
 */
POSTBAG_API POSTBAG_CHECK int postbag_admin_consumer_known(
    struct postbag_admin *a, const char *name);

#ifdef __cplusplus
}
#endif
#endif
