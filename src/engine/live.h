/* SPDX-License-Identifier: MIT */
/*
 * The live state: what the relay knows and the database does not,
 * as key=value lines in a small file on a RAM disk.  At most once a second,
 * and only if something changed.  Where the engine has a thread, the file is
 * written by another one, so that a file system that hangs stops no delivery.
 *
 * If the file really is in RAM, it is also rewritten as a heartbeat, in steps
 * that the engine takes anyway.
 *
 * The file (base/live_path.h) is valid only if its `boot` is current and the
 * relay's lock is held.  It has the values of struct live_facts, and then those
 * of stats.h.  A histogram is its sum in milliseconds and its buckets, and a
 * problem is its count and last_s.  Times in ms are boot times, except for
 * last_puback_ms, which is the wall clock.
 */
#ifndef POSTBAG_SRC_LIVE_H
#define POSTBAG_SRC_LIVE_H

#include <stdatomic.h>

#include "base/log.h"
#include "postbag/port.h"
#include "postbag/stats.h"

struct live_facts {
    int is_owner;
    uint8_t lease_owner[16];    /* this relay's id in outbox_dest */
    int is_ram_chosen;          /* by the path in the relay's options */
    int is_held_full;           /* held_max_rows or held_max_bytes is reached */
    const char *link, *inbound; /* names of states */
    const char *error;          /* of the link; "" for none */
    const char *stalled;        /* why nothing can be saved; "": it can */
    const char *inbound_error;  /* as error; NULL: none */
    int64_t inbound_down_ms;    /* not subscribed since; 0: it is, or off */
    int64_t session_expiry_s;   /* inbound, as granted; -1: unknown */
    uint32_t link_attempts;
    uint32_t bulk_rate, bulk_bytes_rate, pace_all,
        batch_wait_ms; /* the options */
    uint32_t server;   /* of the link that is up; 1 is the first, 0: not up */
    int64_t own_certificate_end_s, server_certificate_end_s; /* 0: unknown */
    int64_t next_try_ms, last_puback_ms, put_seq, wal_frames;
    int is_jitter;          /* the link waits for start_jitter_ms */
    const char *wrong_name; /* see device_name.h; may be NULL */
    const char *health;     /* see postbag__health_state; may be NULL */
    /* As in struct sender_waits; the texts may be NULL. */
    const char *refusal, *question;
    int needs_receipts, has_refused;
    int64_t refusal_ms, unanswered_ms, asked_ms, unsaved, save_ms;
    uint64_t bytes_sent, bytes_received; /* a ping alone causes no write */
    struct postbag_stats stats;
};

/* Room for the largest facts. */
#define LIVE_PROBLEM_LINE(name, kind, severity, meaning) \
#name "=4294967295 4294967295\n"
enum { LIVE_BYTES = 3664 + sizeof(POSTBAG_PROBLEM_MAP(LIVE_PROBLEM_LINE)) };

struct live {
    const struct postbag_port *port;
    const char *db_path; /* borrowed */
    char path[320];
    char text[LIVE_BYTES], last[LIVE_BYTES];
    char boot[33];
    int64_t next_us;    /* not before */
    uint32_t rate_from; /* delivered at the start of the rate's interval */
    int64_t rate_us;    /* when that was */
    int64_t rate_milli; /* messages per 1000 s; -1: not measured yet */
    int is_off;
    uint32_t poll_ms;     /* the longest time between steps; set after open */
    int64_t heartbeat_us; /* the next one */

    /* One write.  The writer thread owns these while is_writing is set. */
    char file[LIVE_BYTES + 160];
    int has_file, has_heartbeat;
    struct postbag_fault fault; /* code 0: none to report */
    atomic_int is_writing, must_end;
    struct postbag_thread *writer; /* NULL: the engine writes */
    struct postbag_wake *wake;
};

/* run_dir "none": off.  ETOOBIG: the path is too long. */
POSTBAG_CHECK int postbag__live_open(struct live *l,
    const struct postbag_port *port, const char *run_dir, const char *db_path,
    const char *dest);
/* Start the writer thread, if the port gives one; stop it after its write. */
void postbag__live_start(struct live *l);
void postbag__live_stop(struct live *l);
/* Write if due and changed.  An error is told once and then the file is left
 * alone for a minute: a read-only /run is no reason to stop relaying. */
void postbag__live_step(struct live *l, const struct log *log, int64_t now_us,
    const struct live_facts *facts);
/* Let the next step write at once. */
void postbag__live_hurry(struct live *l);
/* While a write must wait: when it need no longer.  Else never. */
int64_t postbag__live_deadline(const struct live *l, int64_t now_us);

#endif
