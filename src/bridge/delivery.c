/* SPDX-License-Identifier: MIT */
/* See delivery.h. */
#include "bridge/delivery.h"

#include <stdio.h>

#include "bridge/incoming.h"
#include "inbox/inbox_errors.h"

enum {
    WINDOW = DELIVERY_SLOTS / 2,
    WINDOW_BYTES = 256 * 1024,
    POLL_MS = 2000, /* for rows that an operator has requeued */
    BUFFER_FULL_MS = 10,
    STORAGE_RETRY_MS = 500,
    /* A broker may refuse a message by closing the connection. */
    BREAKS_MAX = 3
};

/* Results, beside those of the transport. */
enum { IN_FLIGHT = 1, EXPIRED, BREAKS_LINK };

enum { UNSPECIFIED_ERROR = 0x80, IMPLEMENTATION_ERROR = 0x83, QUOTA = 0x97 };

static struct delivery_slot *slot_at(struct delivery *d, size_t n)
{
    return &d->slots[(d->first + n) % DELIVERY_SLOTS];
}

static void pop(struct delivery *d, size_t count)
{
    for (; count > 0; count--) {
        d->bytes -= slot_at(d, 0)->bytes;
        d->first = (d->first + 1) % DELIVERY_SLOTS;
        d->count--;
    }
}

static size_t count_settled(struct delivery *d)
{
    size_t n = 0;

    while (n < d->count && slot_at(d, n)->result != IN_FLIGHT)
        n++;
    return n;
}

void delivery_settled(struct delivery *d, uint32_t token, int err, int reason)
{
    if (err != POSTBAG_OK)
        d->must_empty = 1;
    d->slots[token].reason = reason;
    d->slots[token].result = err;
}

/* ---- results ----------------------------------------------------------- */

static int record_delivered(struct delivery *d)
{
    struct store *s = &d->ctx->store;
    int64_t kept = d->kept;
    size_t most = d->record_max != 0 && d->record_max < d->count ? d->record_max
                                                                 : d->count;
    size_t n = 0;
    int err = store_begin(s);

    for (; n < most && slot_at(d, n)->result == POSTBAG_OK && err == POSTBAG_OK;
         n++)
        err = incoming_finish(d->ctx, d->route, slot_at(d, n)->arrival, &kept);
    err = store_end(s, err);
    if (err == POSTBAG_OK) {
        d->kept = kept;
        d->record_max += d->record_max == n;
        d->full_retries = 0;
        pop(d, n);
    } else if (err != POSTBAG_EBUSY) {
        d->record_max = n > 1 ? n / 2 : 1;
    }
    return err;
}

/* Returns 1 if another attempt may succeed. */
static int describe(const struct delivery_slot *slot, char *out, size_t size)
{
    const char *text =
        slot->result == EXPIRED ? INBOX_EXPIRED
        : slot->result == BREAKS_LINK
            ? "the local broker closes the connection after it"
            : "the local broker takes no such message: it is too "
              "large, or retained";

    if (slot->result != POSTBAG_EREFUSED) {
        (void)snprintf(out, size, "%s", text);
        return slot->result == BREAKS_LINK;
    }
    (void)snprintf(out, size, "the local broker refused it: %s",
        postbag_reason_text(slot->reason, 0));
    return slot->reason == UNSPECIFIED_ERROR ||
           slot->reason == IMPLEMENTATION_ERROR || slot->reason == QUOTA;
}

static int record_failure(struct delivery *d, const struct delivery_slot *slot)
{
    struct store *s = &d->ctx->store;
    struct postbag_put_off how = s->options.retries;
    char why[160];
    int is_dead = 0;

    how.for_good = !describe(slot, why, sizeof(why));
    how.why = why;
    int err = store_explain(
        s, postbag_inbox_put_off(s->writer, slot->arrival, &how, &is_dead));
    if (err != POSTBAG_OK && err != POSTBAG_ENOTFOUND) /* or discarded */
        return err;
    if (is_dead && throttle_allows(&d->ctx->host, &d->failures, why))
        host_log(&d->ctx->host, POSTBAG_LOG_WARNING, d->who,
            "incoming message %lld is dead: %s; see postbag inbox ls",
            (long long)slot->arrival, why);
    pop(d, 1);
    return POSTBAG_OK;
}

/* What cannot be recorded stays in the ring, so that it is not sent again. */
static int record(struct delivery *d)
{
    struct store *s = &d->ctx->store;
    int err = POSTBAG_OK;

    store_lock(s);
    while (err == POSTBAG_OK && count_settled(d) > 0) {
        const struct delivery_slot *slot = slot_at(d, 0);

        if (slot->result == POSTBAG_OK)
            err = record_delivered(d);
        else if (slot->result == POSTBAG_ELINK)
            pop(d, 1);
        else
            err = record_failure(d, slot);
    }
    if (err != POSTBAG_OK &&
        throttle_allows(&d->ctx->host, &d->failures, s->db.fault.text))
        host_log(&d->ctx->host, POSTBAG_LOG_WARNING, d->who,
            "cannot record a delivery: %s", s->db.fault.text);
    store_unlock(s);
    return err;
}

/* ---- sending ----------------------------------------------------------- */

static struct incoming *load_next(struct delivery *d)
{
    struct store *s = &d->ctx->store;
    int64_t after = d->count > 0 ? slot_at(d, d->count - 1)->arrival : 0;
    struct incoming *m;

    store_lock(s);
    if (incoming_load(d->ctx, d->route, after, &m) < 0 &&
        throttle_allows(&d->ctx->host, &d->failures, s->db.fault.text))
        host_log(&d->ctx->host, POSTBAG_LOG_WARNING, d->who,
            "cannot read the inbox: %s", s->db.fault.text);
    store_unlock(s);
    return m;
}

/* Returns how long to wait before the next row. */
static int64_t send_one(struct delivery *d, const struct incoming *m)
{
    struct delivery_slot *slot = slot_at(d, d->count);
    uint32_t token = (uint32_t)(slot - d->slots);
    int err = m->is_expired ? EXPIRED : POSTBAG_EINVAL;

    if (m->wait_ms > 0)
        return m->wait_ms < POLL_MS ? m->wait_ms : POLL_MS;
    /* A retry goes alone, so that nothing overtakes it or shares its blame. */
    d->must_empty |= m->is_retry;
    if (m->is_retry && d->count > 0)
        return 0;
    slot->arrival = m->arrival;
    slot->bytes = m->frame.payload_len;
    slot->result = IN_FLIGHT;
    if (!m->is_expired && m->frame.topic != NULL)
        err = d->transport->ops->send(d->transport, &m->frame, token);
    if (err != POSTBAG_OK && err != EXPIRED && err != POSTBAG_EINVAL)
        return BUFFER_FULL_MS;
    if (err != POSTBAG_OK)
        slot->result = err;
    d->count++;
    d->bytes += slot->bytes;
    return 0;
}

static int may_send(struct delivery *d)
{
    if (d->count == 0)
        d->must_empty = 0;
    return !d->must_empty && d->count < DELIVERY_SLOTS &&
           d->count - count_settled(d) < d->window && d->bytes < WINDOW_BYTES;
}

int64_t delivery_step(struct delivery *d, int has_new_rows)
{
    size_t settled = count_settled(d);

    if (has_new_rows || settled > 0)
        d->look_ms = 0;
    if ((settled >= WINDOW || (settled > 0 && settled == d->count)) &&
        record(d) != POSTBAG_OK)
        return host_ms(&d->ctx->host) + (d->full_retries++ < FULL_RETRIES_MAX
                                                ? CHECKPOINT_WAIT_MS
                                                : STORAGE_RETRY_MS);
    while (host_ms(&d->ctx->host) >= d->look_ms && may_send(d)) {
        struct incoming *m = load_next(d);
        int64_t wait_ms = m != NULL ? send_one(d, m) : POLL_MS;

        postbag__free(m);
        if (wait_ms > 0)
            d->look_ms = host_ms(&d->ctx->host) + wait_ms;
    }
    if (d->count > 0 && count_settled(d) == d->count)
        return 0;
    return may_send(d) ? d->look_ms : INT64_MAX;
}

/* ---- connections ------------------------------------------------------- */

void delivery_connected(struct delivery *d, struct postbag_transport *t,
    const struct postbag_link *link)
{
    d->transport = t;
    d->window = link->receive_max > 0 && link->receive_max < WINDOW
                    ? link->receive_max
                    : WINDOW;
    d->look_ms = 0;
}

static void note_break(struct delivery *d)
{
    for (size_t n = 0; n < d->count; n++) {
        struct delivery_slot *slot = slot_at(d, n);

        if (slot->result != POSTBAG_ELINK)
            continue;
        d->breaks = slot->arrival == d->suspect ? d->breaks + 1 : 1;
        d->suspect = slot->arrival;
        if (d->breaks >= BREAKS_MAX)
            slot->result = BREAKS_LINK;
        return;
    }
}

void delivery_disconnected(struct delivery *d, int is_broken)
{
    if (is_broken && d->transport != NULL)
        note_break(d);
    d->transport = NULL;
    (void)record(d);
}
