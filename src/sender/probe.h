/* SPDX-License-Identifier: MIT */
/*
 * Retries for the parked rows: held rows that have no retry time of their own,
 * because the broker refuses many (refusals.h).
 *
 * After each backoff, a lane tries one row per topic, one at a time.  That uses
 * no attempt and writes nothing.  Once the broker accepts a parked row or a
 * denied topic, a sweep sends them all in order, except for topics that are
 * still denied.
 *
 * The episode ends when nothing is held and either such a success has come, or
 * no refusal for a day.
 */
#ifndef POSTBAG_SRC_SENDER_PROBE_H
#define POSTBAG_SRC_SENDER_PROBE_H

#include "sender/held_queue.h"
#include "sender/refusals.h"

/* One walk over a lane's parked rows. */
struct probe_round {
    enum { ROUND_WAITING, ROUND_PROBING, ROUND_SWEEPING } state;
    int64_t due_ms;  /* when it begins or began; INT64_MAX: nothing is parked */
    int64_t after;   /* the last row that was tried or skipped */
    int64_t sent;    /* the last one that was tried */
    uint32_t number; /* since the last sweep */
    uint32_t tries, skips;
};

struct probe {
    struct sender_context *ctx;
    const struct held_queue *held;
    struct flow *flow;

    struct refusals refusals;
    struct probe_round rounds[POSTBAG__LANES];
    int64_t end_ms;  /* of the episode, if nothing is held by then */
    int is_draining; /* a held row was accepted since the last refusal */
};

/* After the held queue's refresh: continue the last relay's episode. */
POSTBAG_CHECK int postbag__probe_load(struct probe *p);

/* A refusal that may pass.  Returns 1 if the row must be parked. */
int postbag__probe_note_refusal(
    struct probe *p, const struct slot *slot, int is_new);
void postbag__probe_note_puback(struct probe *p, const struct slot *slot);
/* Does the broker keep refusing messages?  A single one dies by itself. */
int postbag__probe_is_refused(const struct probe *p);

/* The row to try: 1, 0 or an error.  It comes again until _note_tried. */
POSTBAG_CHECK int postbag__probe_next(
    struct probe *p, const struct turn *t, struct row *out);
void postbag__probe_note_tried(struct probe *p, int lane, int64_t seq);
int64_t postbag__probe_deadline(const struct probe *p, int64_t now_us);

#endif
