/* SPDX-License-Identifier: MIT */
/*
 * What a relay knows and the database does not: read from the file that it
 * replaces in run_dir, and from the lock that it holds while it lives.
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
    int is_known;         /* the file is there, of this boot, of the owner */
    char boot[33];        /* in hex */
    char lease_owner[33]; /* likewise; "": the relay is of 0.4.0 or older */
    int64_t ram_chosen;   /* by the relay's path of the database */
    int64_t written_ms;
    int64_t heartbeat_ms; /* it is rewritten at least this often; 0: unknown */
    int64_t put_seq;      /* the newest message that the relay has seen */
    char link[16];        /* "up", "connecting", "down" */
    char inbound[16];     /* also "off" */
    char error[280];      /* why the link is down */
    char stalled[16];     /* why nothing can be saved; "": it can */
    char inbound_error[280];  /* why the inbound link is down */
    int64_t inbound_down_ms;  /* not subscribed since; 0: it is, or off */
    int64_t session_expiry_s; /* inbound, as granted; -1: unknown */
    int64_t link_attempts, next_try_ms, last_puback_ms;
    int64_t rate_milli; /* delivered per 1000 s */
    int64_t server;     /* 1 is the first; 0: not up */
    int64_t held_full;  /* no more may be held */
    int64_t bulk_rate, bulk_bytes_rate, pace_all,
        batch_wait_ms;                                       /* the options */
    int64_t own_certificate_end_s, server_certificate_end_s; /* 0: unknown */
    int64_t jitter;         /* the link waits for start_jitter_ms */
    char refusal[200];      /* the latest: topic and reason; "": none */
    char wrong_name[256];   /* why the name may be the cause; "": it is not */
    int64_t refusal_ms;     /* when that was */
    int64_t has_refused;    /* among the pending messages */
    int64_t needs_receipts; /* a lane's receipt window is full */
    int64_t unanswered_ms;  /* no receipt came since; 0: none is overdue */
    char question[16];      /* the last one: "none", "open" or "answered" */
    char health[16];        /* "off", "waiting", "accepted" or "refused" */
    int64_t asked_ms; /* a question's row is unconfirmed since; 0: none is */
    int64_t unsaved, save_ms;           /* delivered, but pending until then */
    int64_t bytes_sent, bytes_received; /* IP bytes; 0: none, or unknown */
    struct postbag_stats stats;
};

/* Without a file, or with one that cannot be read, is_known is 0. */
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

/* Does a process own the destination?  Asks for the lock without taking it. */
int live_relay(const char *db_path, const char *dest);
/* Any destination, without asking the database which there are. */
int live_any_relay(const char *db_path);

#endif
