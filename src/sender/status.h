/* SPDX-License-Identifier: MIT */
/* What the sender and the engine report to each other. */
#ifndef POSTBAG_SRC_SENDER_STATUS_H
#define POSTBAG_SRC_SENDER_STATUS_H

#include <stdint.h>

/* How a connection ended. */
enum suspicion_end {
    SUSPICION_HANG_UP, /* it broke, with no reason that concerns messages */
    SUSPICION_BLAME,   /* the broker named a message as the reason */
    SUSPICION_QUOTA,   /* the broker named a quota */
    SUSPICION_SILENCE, /* the ack timeout */
    SUSPICION_NO_ROWS  /* a known cause other than messages */
};

/* A snapshot of the sender's state. */
struct sender_status {
    uint32_t in_flight;      /* messages that wait for their PUBACK */
    uint32_t delivered;      /* PUBACKs since the start */
    uint64_t sends;          /* on this connection */
    uint32_t questions;      /* copies sent of the open receipt question */
    int64_t newest;          /* highest seq of the log at the last refresh */
    int64_t last_puback_ms;  /* wall clock */
    int64_t held, dead;      /* rows of outbox_held */
    int is_held_full;        /* new bulk messages wait in the log */
    int is_paused;           /* by an operator */
    int bulk_waits;          /* the bulk window is closed */
    int has_unsaved;         /* a cursor has moved since it was saved */
    int has_dropped_damaged; /* since postbag__delivery_log_flush */
    int has_id_conflict;     /* the broker says that a packet id is in use */
};

/* The reasons for a backlog, for the operator.  Times are monotonic; 0: none. */
struct sender_waits {
    const char *refusal; /* the latest: topic and reason; borrowed */
    int64_t refusal_us;
    int has_refused;       /* refused rows are still stored as pending */
    int64_t unanswered_us; /* since when a question for receipts is repeated */
    /* Since when the consumer has failed to confirm a row that it was asked
       about.  Negative for a time before this boot. */
    int64_t asked_us;
    const char *question; /* the last one: "none", "open" or "answered" */
    int needs_receipts;   /* a lane's receipt window is full */
    int64_t unsaved;      /* delivered, but pending in the database */
    int64_t save_us;      /* when that is saved at the latest */
};

#endif
