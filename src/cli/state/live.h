/* SPDX-License-Identifier: MIT */
/*
 * The live state of a relay, which the database does not hold.  It comes from
 * the relay's state file in run_dir, and from the lock that it holds while it
 * runs.
 */
#ifndef POSTBAG_CLI_LIVE_H
#define POSTBAG_CLI_LIVE_H

#include <stddef.h>
#include <stdint.h>

#include "postbag/port.h"
#include "postbag/stats.h"

enum relay_life { RELAY_UNKNOWN, RELAY_STOPPED, RELAY_RUNS };

/* Relays up to release 0.4.0 do not write asked_ms. */
#define LIVE_ASKED_UNKNOWN INT64_MIN
/* An initializer of struct live. */
#define LIVE_UNKNOWN .session_expiry_s = -1, .asked_ms = LIVE_ASKED_UNKNOWN

struct live {
    /* The file exists, and the lease owner wrote it during this boot. */
    int is_known;
    char boot[33];        /* boot id, in hex */
    char lease_owner[33]; /* in hex; "": relay of 0.4.0 or older */
    /* The relay's database path is in a folder known to be volatile, such as
     * /run. */
    int64_t ram_chosen;
    int64_t written_ms;
    int64_t heartbeat_ms;     /* longest time between rewrites; 0: unknown */
    int64_t put_seq;          /* the newest message that the relay has seen */
    char link[16];            /* "up", "connecting", "down" */
    char inbound[16];         /* the same, "subscribing" or "off" */
    char error[280];          /* why the link is down */
    char stalled[16];         /* cause of a write stall; "": none */
    char inbound_error[280];  /* why the inbound link is down */
    int64_t inbound_down_ms;  /* when the subscription ended; 0: up or off */
    int64_t session_expiry_s; /* as the broker granted it; -1: unknown */
    int64_t link_attempts, next_try_ms, last_puback_ms;
    int64_t rate_milli; /* delivered per 1000 s */
    int64_t server;     /* position in the server list, from 1; 0: not up */
    int64_t held_full;  /* the limit of held messages is reached */
    int64_t bulk_rate, bulk_bytes_rate, pace_all, batch_wait_ms; /* options */
    int64_t own_certificate_end_s, server_certificate_end_s; /* 0: unknown */
    int64_t jitter;    /* the link waits for start_jitter_ms */
    char refusal[200]; /* topic and reason of the last refusal; "": none */
    /* Why the device's name may be the cause of refusals; "" if it is not. */
    char wrong_name[256];
    int64_t refusal_ms;     /* time of the last refusal */
    int64_t has_refused;    /* some pending messages were refused */
    int64_t needs_receipts; /* a lane's receipt window is full */
    /* When the wait for a receipt began; 0 if none is overdue. */
    int64_t unanswered_ms;
    char question[16]; /* last receipt question: "none", "open", "answered" */
    char health[16];   /* "off", "waiting", "accepted" or "refused" */
    /* When the relay first asked about a message that is still unconfirmed; 0
     * if there is no such message. */
    int64_t asked_ms;
    /* The number of delivered messages that the database still shows as
     * pending, and the time by which the relay will save them. */
    int64_t unsaved, save_ms;
    int64_t bytes_sent, bytes_received; /* IP bytes; 0: none, or unknown */
    struct postbag_stats stats;
};

/* Read the state file.  If it is missing or unreadable, is_known is 0. */
void live_read(struct live *out, const char *path);

/* Search folder for the state of this lease owner, whatever the file's name and
 * boot id.  Returns 1 and fills path and boot if it is there. */
int live_find(const char *folder, const char *lease_owner, char *path,
    size_t size, char boot[33]);

/* Some containers have a boot id of their own.  From now on, use that of a relay
 * that is known to run.  Returns 1 if it differs from the one used so far. */
int live_adopt_boot(const char *boot);
/* The Linux port, with the adopted boot id. */
const struct postbag_port *live_port(void);

/* Return the enum relay_life of the destination's relay.  This tests the
 * relay's lock without taking it. */
int live_relay(const char *db_path, const char *dest);
/* Like live_relay, for any destination.  It does not open the database. */
int live_any_relay(const char *db_path);

#endif
