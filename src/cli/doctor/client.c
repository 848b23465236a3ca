/* SPDX-License-Identifier: MIT */
/* See client.h. */
#include "doctor/client.h"

#include <stdio.h>
#include <string.h>

#include "postbag/linux.h"
#include "postbag/port.h"

enum { UP = 1, LOST = 2, SETTLED = 4, SUBSCRIBED = 8, ARRIVED = 16 };

/* How long to wait for a silent broker.  The limit is QUIET_MS, or
 * SLOW_QUIET_MS if a round trip takes at least SLOW_ROUND_TRIP_MS.  This
 * approximates the relay's limit for a connection attempt (mqtt/timing.c). */
enum { QUIET_MS = 13000, SLOW_QUIET_MS = 60000, SLOW_ROUND_TRIP_MS = 400 };
enum { LONGEST_CONNECT_MS = 600000, CONNECT_TRIES = 3 };

/* ---- events, on the transport's threads --------------------------------- */

static void note(struct client *c, unsigned event)
{
    const struct postbag_port *port = postbag_linux_port();

    c->seen |= event;
    port->wake(port->ctx, c->wake);
}

static void on_up(void *ctx, uint32_t generation, const struct postbag_link *l)
{
    struct client *c = ctx;

    (void)generation;
    c->link = *l;
    note(c, UP);
}

static void on_lost(
    void *ctx, uint32_t generation, int err, int reason, const char *text)
{
    struct client *c = ctx;

    (void)generation;
    (void)reason;
    c->lost_err = err;
    (void)snprintf(c->lost_text, sizeof(c->lost_text), "%s", text);
    note(c, LOST);
}

static void on_settled(
    void *ctx, uint32_t token, int err, int reason, const char *text)
{
    struct client *c = ctx;

    (void)token;
    (void)text;
    /* The connection was lost, and on_lost reports why. */
    if (err == POSTBAG_ELINK)
        return;
    c->puback_reason = reason;
    note(c, SETTLED);
}

static void on_subscribed(void *ctx, uint32_t generation)
{
    (void)generation;
    note(ctx, SUBSCRIBED);
}

/* Note whether the awaited message has arrived.  This test client must never
 * acknowledge a message, because the message may be a command for the relay.  If
 * the transport cannot withhold the PUBACK, return an error.  That closes the
 * connection before a PUBACK is sent. */
static int on_arrived(
    void *ctx, uint32_t generation, const struct postbag_frame *f)
{
    struct client *c = ctx;
    struct postbag_transport *t = c->transport;

    (void)generation;
    if (c->awaited != NULL && (c->seen & ARRIVED) == 0 && f->payload_len > 0 &&
        memmem(f->payload, f->payload_len, c->awaited, strlen(c->awaited))) {
        (void)snprintf(c->arrival, sizeof(c->arrival), "%.*s",
            (int)f->payload_len, (const char *)f->payload);
        note(c, ARRIVED);
    }
    return t->ops->arrived_qos(t) == 0 || t->ops->withhold_puback(t)
               ? POSTBAG_OK
               : POSTBAG_ESTATE;
}

/* ---- waiting ------------------------------------------------------------ */

static int fail(struct client *c, const char *why)
{
    (void)snprintf(c->error, sizeof(c->error), "%s", why);
    return CLIENT_FAILED;
}

/* Returns 1 if the event has happened, 0 after the timeout, or CLIENT_FAILED. */
static int wait_for(struct client *c, unsigned event, int64_t timeout_ms)
{
    const struct postbag_port *port = postbag_linux_port();
    int64_t end_us = port->mono_us(port->ctx) + timeout_ms * 1000;

    while ((c->seen & (event | LOST)) == 0 && port->mono_us(port->ctx) < end_us)
        (void)port->wait(port->ctx, c->wake, end_us);
    if (c->seen & event)
        return 1;
    return c->seen & LOST ? fail(c, c->lost_text) : 0;
}

static struct postbag_path path_of(struct client *c)
{
    struct postbag_path path = {0};

    c->transport->ops->inspect(c->transport, &path);
    return path;
}

static int64_t quiet_limit_ms(struct postbag_path path)
{
    return path.round_trip_ms < SLOW_ROUND_TRIP_MS ? QUIET_MS : SLOW_QUIET_MS;
}

/* Wait for the broker's answer to a request.  `err` is the result of sending
 * that request, and `event` signals the answer.  Returns 0 or CLIENT_FAILED. */
static int wait_for_answer(struct client *c, int err, unsigned event)
{
    if (err != POSTBAG_OK && err != POSTBAG_ELINK)
        return fail(c, postbag_error_text(err));
    int result = wait_for(c, event, quiet_limit_ms(path_of(c)));
    if (result == 0)
        return fail(c, "the broker did not answer");
    return result == 1 ? 0 : CLIENT_FAILED;
}

/* ---- connecting --------------------------------------------------------- */

static void disconnect(struct client *c)
{
    if (c->is_started)
        c->transport->ops->disconnect(c->transport, 0);
    c->is_started = 0;
}

/* Make one attempt to connect.  Returns 1 on success, 0 after a timeout, or
 * CLIENT_FAILED. */
static int try_connect(struct client *c, const struct postbag_connect *options)
{
    int is_fixed = options->timeout_ms != LONGEST_CONNECT_MS;
    int64_t wait_ms = is_fixed ? options->timeout_ms : QUIET_MS;
    int result = 0;

    disconnect(c);
    c->seen = 0;
    (void)snprintf(c->error, sizeof(c->error), "no connection within %lu ms",
        (unsigned long)wait_ms);
    int err = c->transport->ops->connect(c->transport, options, &c->events);
    if (err != POSTBAG_OK) {
        c->lost_err = err;
        return fail(c, postbag_error_text(err));
    }
    c->is_started = 1;
    while (wait_ms > 0 && (result = wait_for(c, UP, wait_ms)) == 0) {
        const struct postbag_path path = path_of(c);

        wait_ms = is_fixed ? 0 : quiet_limit_ms(path) - (int64_t)path.quiet_ms;
    }
    return result;
}

/* Ends a connection attempt that has timed out.  Returns 1 if the transport has
 * raised a new warning about the network path.  After such a warning the
 * transport changes how it connects, so another attempt may succeed. */
static int has_stalled(struct client *c)
{
    struct postbag_transport *t = c->transport;
    const char *before = t->ops->warning(t);

    disconnect(c);
    if (t->ops->warning(t) == before)
        return 0;
    c->stall = t->ops->warning(t);
    return 1;
}

int client_connect(struct client *c, const struct postbag_paho_config *mqtt,
    struct postbag_connect options)
{
    const struct postbag_port *port = postbag_linux_port();
    struct postbag_fault why = {0};
    int result;
    int may_retry;

    c->events = (struct postbag_transport_events){.ctx = c,
        .up = on_up,
        .lost = on_lost,
        .settled = on_settled,
        .arrived = on_arrived,
        .subscribed = on_subscribed};
    if (postbag_paho_new(&c->transport, mqtt, &why) != POSTBAG_OK)
        return fail(c, why.text);
    if (port->wake_new(port->ctx, &c->wake) != POSTBAG_OK)
        return fail(c, "cannot create a file descriptor to wait on");
    if (options.timeout_ms == 0)
        options.timeout_ms = LONGEST_CONNECT_MS;
    /* With a Receive Maximum of 1, the broker sends this client only one of the
     * commands that wait in the relay's session, not all of them. */
    options.receive_max = 1;
    do {
        options.generation++;
        result = try_connect(c, &options);
        may_retry = result == 0 ? has_stalled(c)
                                : result == CLIENT_FAILED &&
                                      c->lost_err != POSTBAG_EREFUSED;
    } while (may_retry && options.generation < CONNECT_TRIES);
    if (result == 0 && c->stall != NULL)
        (void)fail(c, "the host answers, but the handshake stalls; either "
                      "the broker hangs or the path drops large packets: "
                      "check the interface's MTU");
    return result == 1 ? 0 : CLIENT_FAILED;
}

void client_close(struct client *c)
{
    const struct postbag_port *port = postbag_linux_port();

    disconnect(c);
    if (c->transport != NULL)
        c->transport->ops->destroy(c->transport);
    if (c->wake != NULL)
        port->wake_free(port->ctx, c->wake);
    c->transport = NULL;
    c->wake = NULL;
}

/* ---- requests ----------------------------------------------------------- */

int client_publish(struct client *c, const struct postbag_frame *frame)
{
    c->seen &= ~(unsigned)SETTLED;
    int err = c->transport->ops->send(c->transport, frame, 1);
    return wait_for_answer(c, err, SETTLED) == 0 ? c->puback_reason
                                                 : CLIENT_FAILED;
}

int client_subscribe(struct client *c, struct postbag_subscription request)
{
    c->seen &= ~(unsigned)SUBSCRIBED;
    c->request = request;
    c->request.reason = POSTBAG_UNANSWERED;
    int err =
        c->transport->ops->update_subscriptions(c->transport, &c->request, 1);
    return wait_for_answer(c, err, SUBSCRIBED) == 0 ? c->request.reason
                                                    : CLIENT_FAILED;
}

int client_await(struct client *c, int64_t timeout_ms)
{
    return wait_for(c, ARRIVED, timeout_ms);
}
