/* SPDX-License-Identifier: MIT */
/*
 * A fixture that checks the outbox after power cuts. An application puts messages
 * and a relay sends them. Meanwhile, power_cut.h produces disk images, each of
 * which holds the files that a power cut could leave.
 *
 * Each image must meet these conditions:
 *
 * - The database passes SQLite's integrity check.
 * - Everything that a writer committed with synchronous=FULL is present.
 * - Every message that was sent is present, even without synchronous=FULL.
 * - A state change and its message are both present or both absent.
 * - Only settled messages are purged.
 * - Dead messages stay dead, and requeued messages are not dead.
 * - No message has changed its id.
 *
 * Only some images get these two further checks:
 *
 * - The database passes Postbag's own verification.
 * - A new relay sends every message that got no PUBACK, with the same id as before
 *   and in order per key.
 */
#ifndef POSTBAG_TESTS_OUTBOX_CUT_H
#define POSTBAG_TESTS_OUTBOX_CUT_H

#include "power_cut.h"
#include "relay.h"

enum { CUT_NUMBERS = 800, CUT_KEYS = 3, CUT_PER_TRANSACTION = 2 };

/* The history of one message before the power cut. Each message has a number. Its
 * transaction also inserts that number into the table `state`. */
struct cut_history {
    int is_committed, is_sent, is_acknowledged, is_dead, is_requeued;
    int is_refused;   /* the broker refused it, so it may be dead */
    int is_requeuing; /* a requeue is under way and may be on disk already */
    int key;          /* the number of its key, or 0 if it has no key */
    int rank;         /* 1 for the first message sent, 2 for the second, ... */
    /* Identifies the message's latest send: its index among all sends, plus 1. */
    size_t packet;
    char id[40];
};

struct outbox_cut {
    struct power_cut *cut;
    struct world before, after;
    struct relay relay;
    struct cut_history history[CUT_NUMBERS];
    int count;
    int ranks;
    int must_be_durable; /* commits must survive a power cut */
};

/* Creates the tables, connects the application, and prepares a relay without
 * opening it. Change the relay's options before outbox_cut_up. */
void outbox_cut_begin(
    struct outbox_cut *b, struct power_cut *c, const char *synchronous);
void outbox_cut_end(struct outbox_cut *b);
/* Opens the relay and runs it until it holds the lease. */
void outbox_cut_up(struct outbox_cut *b);

/* Ends the relay as SIGKILL would, and starts a new one. */
void outbox_cut_restart(struct outbox_cut *b);

/* Commits n consecutively numbered messages with that key in one transaction. */
void outbox_cut_put(struct outbox_cut *b, int key, int n);
/* Runs the relay for `ms` of simulated time. */
void outbox_cut_run_ms(struct outbox_cut *b, int64_t ms);
/* Answers the i-th send with a PUBACK that has this reason code (0: success). */
void outbox_cut_answer(struct outbox_cut *b, size_t i, int reason);
/* Acknowledges every send until no message is in flight. */
void outbox_cut_settle(struct outbox_cut *b);
/* Requeues all dead messages. */
void outbox_cut_requeue(struct outbox_cut *b);

#endif
