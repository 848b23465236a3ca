/* SPDX-License-Identifier: MIT */
/*
 * Stands in for the engine above a transport: it records every event and lets
 * the test wait for it.  Events may arrive on any thread, while the test's
 * thread waits and reads.  All waits time out after 10 s and then return 0.
 */
#ifndef POSTBAG_TEST_RECORDER_H
#define POSTBAG_TEST_RECORDER_H

#include <pthread.h>
#include <stdint.h>

#include "postbag/transport.h"

#define RECORDER_TOKENS 4096

struct outcome {
    unsigned count; /* the number of `settled` events for this message */
    int err;
    int reason;
};

struct recorder {
    struct postbag_transport_events events;
    pthread_mutex_t lock;
    pthread_cond_t changed;

    int answer; /* the value that the `arrived` event returns */
    /* An optional callback for each incoming message.  It runs with `lock` held.
       Set it before connecting. */
    void (*on_arrived)(void *ctx, const struct postbag_frame *f);
    void *on_arrived_ctx;

    unsigned ups;
    uint32_t up_generation;
    struct postbag_link link;

    unsigned losts;
    uint32_t lost_generation;
    int lost_err;
    int lost_reason;
    char lost_text[400];

    unsigned subscribed;
    uint32_t subscribed_generation;

    unsigned settled;
    uint32_t order[RECORDER_TOKENS];
    struct outcome outcomes[RECORDER_TOKENS];
    unsigned has_text; /* 1 if the last `settled` event set settled_text */
    char settled_text[400];

    unsigned arrivals;
    char topic[128];
    char payload[128];
    unsigned dup;

    unsigned is_closed; /* set by recorder_close */
    unsigned late;      /* the number of events received after recorder_close */
};

void recorder_init(struct recorder *r);
void recorder_destroy(struct recorder *r);
/* Call recorder_close after the transport's `disconnect` returns.  Any further
   event breaks the transport's contract, and is counted in the field `late`.
   Call recorder_open before the next connect. */
void recorder_close(struct recorder *r);
void recorder_open(struct recorder *r);

/* Sets the value that the recorder returns to the transport for each later
   incoming message (the `arrived` event). */
void recorder_answer(struct recorder *r, int answer);

/* Waits until the counter reaches `count`.  Returns 1 on success. */
int recorder_wait(struct recorder *r, const unsigned *counter, unsigned count);
/* Waits until a connection attempt ends: r->ups reaches `ups`, or r->losts
   reaches `losts`.  Returns 1 if r->ups did, which means that the attempt
   succeeded. */
int recorder_wait_attempt(struct recorder *r, unsigned ups, unsigned losts);
/* Returns how many of the messages with the tokens 0 to count - 1 got exactly
   one `settled` event, with the result `err`. */
unsigned recorder_settled_once(struct recorder *r, uint32_t count, int err);

#endif
