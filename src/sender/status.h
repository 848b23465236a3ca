/* SPDX-License-Identifier: MIT */
/* What the sender and the engine report to each other. */
#ifndef POSTBAG_SRC_SENDER_STATUS_H
#define POSTBAG_SRC_SENDER_STATUS_H

#include <stdint.h>

/* Why a connection ended.  This decides how strongly the messages in flight are
 * suspected of being the cause. */
enum suspicion_end {
    /* The connection broke, perhaps because of a message. */
    SUSPICION_HANG_UP,
    /* The broker's reason code says that a message was at fault. */
    SUSPICION_BLAME,
    /* The broker's reason code says that a quota was exceeded. */
    SUSPICION_QUOTA,
    /* A PUBACK did not come in time. */
    SUSPICION_SILENCE,
    /* The connection ended for a reason that is not blamed on an outbox message. */
    SUSPICION_NO_ROWS
};

/* A snapshot of the sender's state. */
struct sender_status {
    uint32_t in_flight; /* messages that wait for their PUBACK */
    uint32_t delivered; /* PUBACKs since the start */
    uint64_t sends;     /* number of sends on this connection */
    /* How many times the unanswered request for receipts has been sent. */
    uint32_t questions;
    int64_t newest;         /* highest seq of the log at the last refresh */
    int64_t last_puback_ms; /* wall-clock time of the last PUBACK */
    /* The numbers of held and dead messages. */
    int64_t held, dead;
    /* The held queue is full, so new bulk messages wait in the log. */
    int is_held_full;
    int is_paused;   /* an operator has paused sending */
    int bulk_waits;  /* bulk may not be sent at this time */
    int has_unsaved; /* a cursor has moved since it was saved */
    /* A damaged row was dropped, and no log line has reported the drop yet. */
    int has_dropped_damaged;
    int has_id_conflict; /* the broker says that a packet id is in use */
};

/* The facts that show an operator why messages are waiting.  Times are on the
 * monotonic clock, and are 0 if they do not apply. */
struct sender_waits {
    const char *refusal; /* topic and reason of the latest refusal; borrowed */
    int64_t refusal_us;
    /* Some messages that the broker refused still count as pending in the
     * database. */
    int has_refused;
    int64_t probe_ms; /* the time at which the next probe is due */
    /* When the current request for receipts was first sent.  This is set only if
     * the request is unanswered and has been repeated. */
    int64_t unanswered_us;
    /* The time of the first request for a receipt that is still missing.  If
     * several receipts are missing, this is the earliest such time.  It is negative
     * if the request was made before this boot. */
    int64_t asked_us;
    /* State of the last request for receipts: "none", "open" or "answered". */
    const char *question;
    int needs_receipts; /* a lane has no room for more unconfirmed messages */
    /* Number of delivered rows that the database still shows as pending. */
    int64_t unsaved;
    int64_t save_us; /* the deadline for saving the cursors */
};

#endif
