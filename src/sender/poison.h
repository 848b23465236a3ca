/* SPDX-License-Identifier: MIT */
/*
 * Poison-message detection: the evidence that one message ends the connection
 * (rules in suspicion.h) or crashes the process (rules and crash marks in
 * trial.h).  quarantine.c acts on it.
 */
#ifndef POSTBAG_SRC_SENDER_POISON_H
#define POSTBAG_SRC_SENDER_POISON_H

#include "sender/context.h"
#include "sender/suspicion.h"
#include "sender/trial_store.h"
#include "sender/window.h"

struct poison {
    struct sender_context *ctx;
    int is_probing; /* after crashes: one message at a time, each save synced */
    int has_probed; /* since the load */
    int lost_batch; /* on this connection: no single message is to blame */
    struct trial_store store;
    struct trial crashes;
    struct suspicion disconnects;
};

/* Read the crash marks if the last relay did not stop cleanly. */
POSTBAG_CHECK int postbag__poison_load(
    struct poison *p, const struct lane lanes[POSTBAG__LANES]);
void postbag__poison_forget_crashes(struct poison *p);
/* Must messages be sent one at a time? */
int postbag__poison_isolates(const struct poison *p);
/* May a batch start with this row of the log? */
int postbag__poison_allows_batch(const struct poison *p, int lane, int64_t seq);
/* This row is sent next.  which: its lane, or TRIAL_HELD.  Returns 1 if a crash
 * mark must be committed first. */
int postbag__poison_mark(
    struct poison *p, int which, int64_t seq, int deaths, int is_alone);
/* A send has result err.  is_judged: the broker accepted or refused the message
 * itself. */
void postbag__poison_note_result(
    struct poison *p, const struct slot *slot, int err, int is_judged);
/* Crashes with this held row in flight, or an error. */
POSTBAG_CHECK int postbag__poison_held_deaths(struct poison *p, int64_t seq);
/* Write the marks in the cursors' transaction; call _saved after its commit. */
POSTBAG_CHECK int postbag__poison_write(struct poison *p);
void postbag__poison_saved(
    struct poison *p, const struct lane lanes[POSTBAG__LANES]);

#endif
