/* SPDX-License-Identifier: MIT */
/* See qos0_queue.h. */
#include "inbox/qos0_queue.h"

#include <assert.h>

#include "base/error.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "mqtt/frame_copy.h"

enum {
    /* How long the engine's thread waits for the write lock. */
    RETRY_WAIT_MS = 10,
    RETRY_BUSY_US = 100 * 1000,
    RETRY_FAILING_US = 1000 * 1000,
    /* How long the transport's thread waits for the queue's lock.  The engine holds
     * that lock for only one commit, so this wait times out only if the disk
     * hangs. */
    GATE_US = 60 * 1000 * 1000
};

/* A queued QoS 0 command.  The strings and the payload of `frame` are stored after
 * `properties`, in the same allocation. */
struct qos0_entry {
    struct qos0_entry *next;
    size_t bytes;
    int64_t arrived_us;
    struct postbag_frame frame;
    struct postbag_property properties[];
};

static int64_t clock_us(const struct qos0_queue *q)
{
    return q->shared->port->mono_us(q->shared->port->ctx);
}

static int enter(struct qos0_queue *q, int64_t until_us)
{
    return q->shared->port->gate_enter(q->shared->port->ctx, q->gate, until_us);
}

static void leave(struct qos0_queue *q)
{
    q->shared->port->gate_leave(q->shared->port->ctx, q->gate);
}

static void lose(
    struct qos0_queue *q, const struct postbag_frame *f, const char *why)
{
    char topic[100];

    if (!postbag__meter_count(&q->shared->meter.qos0_lost, clock_us(q)))
        return;
    postbag__printable(topic, sizeof(topic), f->topic);
    postbag__log(q->log, POSTBAG_LOG_ERROR, POSTBAG_OK,
        "a QoS 0 command on %s is lost: %s; send commands with QoS 1, and"
        " without clean_session",
        topic, why);
}

/* ---- copying a frame ---- */

/* ---- the queue; the caller holds q->gate ---- */

static void push(struct qos0_queue *q, const struct postbag_frame *f)
{
    size_t bytes = sizeof(struct qos0_entry) + postbag__frame_bytes(f);
    /* The copy's unused property does not count towards the limit. */
    size_t size = bytes - sizeof(struct postbag_property);
    struct qos0_entry *e =
        size <= QOS0_QUEUE_BYTES - q->bytes ? postbag__alloc(bytes) : NULL;

    if (e == NULL) {
        lose(q, f, "it cannot be stored now, and no more fit in memory");
        return;
    }
    (void)postbag__frame_copy(&e->frame, e->properties, f);
    e->bytes = size;
    e->arrived_us = clock_us(q);
    *(q->first == NULL ? &q->first : &q->last->next) = e;
    q->last = e;
    q->bytes += size;
    q->count++;
}

static void pop(struct qos0_queue *q)
{
    struct qos0_entry *e = q->first;

    q->first = e->next;
    q->bytes -= e->bytes;
    q->count--;
    assert((q->first == NULL) == (q->count == 0));
    assert(q->first != NULL || q->bytes == 0);
    postbag__free(e);
}

/* Tries to store the oldest queued command in the inbox.  Returns OK if the command
 * has left the queue, because it was either stored or dropped. */
static int store_first(
    struct qos0_queue *q, struct receiver *r, uint32_t wait_ms)
{
    struct postbag_frame f = q->first->frame;
    int64_t waited_s = (clock_us(q) - q->first->arrived_us) / 1000000;
    int err;

    if (f.expiry_s != 0 && waited_s >= f.expiry_s) {
        lose(q, &f, "it expired before it could be stored");
        pop(q);
        return POSTBAG_OK;
    }
    if (f.expiry_s != 0)
        f.expiry_s -= (uint32_t)waited_s;
    err = postbag__receiver_store(r, &f, wait_ms);
    if (error_is_permanent(err))
        lose(q, &f, postbag_error_text(err));
    else if (err != POSTBAG_OK)
        return err;
    pop(q);
    return POSTBAG_OK;
}

static int store_all(struct qos0_queue *q, struct receiver *r)
{
    int err = POSTBAG_OK;

    while (q->first != NULL && err == POSTBAG_OK)
        err = store_first(q, r, q->accept_ms);
    return err;
}

/* ---- interface ---- */

int postbag__qos0_open(struct qos0_queue *q, struct shared *shared,
    const struct log *log, uint32_t accept_ms)
{
    q->shared = shared;
    q->log = log;
    q->accept_ms = accept_ms;
    return shared->port->gate_new(shared->port->ctx, &q->gate);
}

int postbag__qos0_accept(struct qos0_queue *q, struct receiver *r,
    uint32_t generation, const struct postbag_frame *f, unsigned qos)
{
    int err = enter(q, clock_us(q) + GATE_US);

    if (err != POSTBAG_OK && qos == 0) {
        lose(q, f, "the disk does not respond");
        return POSTBAG_OK;
    }
    if (err != POSTBAG_OK)
        return err;
    /* This command must not overtake the queued ones.  For QoS 1, store them
     * first.  For QoS 0, queue the command behind them. */
    if (qos > 0) {
        err = store_all(q, r);
        err = err == POSTBAG_OK
                  ? postbag__receiver_accept(r, generation, f)
                  : postbag__receiver_refuse(r, generation, f, err);
    } else if (q->first != NULL ||
               postbag__receiver_store(r, f, q->accept_ms) != POSTBAG_OK) {
        push(q, f);
        q->shared->port->wake(q->shared->port->ctx, q->shared->wake);
    }
    leave(q);
    return err;
}

/* Stores at most one queued command, so that the engine can send messages
 * between the commits. */
void postbag__qos0_step(
    struct qos0_queue *q, struct receiver *r, int64_t now_us)
{
    int err;

    if (now_us < postbag__qos0_deadline(q))
        return;
    err = enter(q, now_us);
    if (err == POSTBAG_OK) {
        if (q->first != NULL)
            err = store_first(q, r, RETRY_WAIT_MS);
        leave(q);
    }
    q->retry_us = now_us;
    if (err != POSTBAG_OK)
        q->retry_us += err == POSTBAG_EBUSY ? RETRY_BUSY_US : RETRY_FAILING_US;
}

int64_t postbag__qos0_deadline(const struct qos0_queue *q)
{
    return q->count == 0 ? INT64_MAX : q->retry_us;
}

void postbag__qos0_close(struct qos0_queue *q, struct receiver *r)
{
    int err;

    if (q->gate == NULL)
        return;
    err = store_all(q, r);
    if (err != POSTBAG_OK)
        postbag__log(q->log, POSTBAG_LOG_ERROR, err,
            "%lu QoS 0 commands are lost: they could not be stored before the"
            " relay closed: %s",
            (unsigned long)q->count, postbag_error_text(err));
    while (q->first != NULL)
        pop(q);
    q->shared->port->gate_free(q->shared->port->ctx, q->gate);
    q->gate = NULL;
}
