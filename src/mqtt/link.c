/* SPDX-License-Identifier: MIT */
/* See link.h. */
#include "mqtt/link.h"

#include <stdio.h>
#include <string.h>

#include "base/abi.h"
#include "base/backoff.h"
#include "base/lesser.h"
#include "base/utf8.h"
#include "mqtt/link_certificate.h"

enum {
    /* After a failure that quick retries cannot cure, such as a wrong password,
     * the backoff's base delay is at least this long. */
    SLOW_MS = 60000,
    /* If the wall clock jumps by more than this, it counts as having been set. */
    STEP_MS = 60000,
    /* How long a planned disconnect waits for outstanding PUBACKs. */
    LEAVE_US = 5000000,
    /* While the broker refuses a topic, the link reconnects this often, because
     * some brokers read a client's rights only at login. */
    LOGIN_MS = 3600000,
    /* The time limit of a connection attempt if the transport is unable to report
     * the attempt's progress. */
    BLIND_ATTEMPT_MS = 10000,
    LONGEST_ATTEMPT_MS = 600000,
    SUBACK_MS = 30000,
    /* While a SUBACK is awaited, incoming data counts as progress only above a
     * minimum rate: one byte per PING_MS_PER_BYTE milliseconds.  Slower data may be
     * just ping replies. */
    PING_MS_PER_BYTE = 16,
    INSPECT_US = 2000000,
    /* The wait before acting on a network change, since such changes come in
     * groups. */
    SETTLE_US = 250000,
    DAY_S = 86400,
    CERTIFICATE_US = 60000000 /* how often our certificate is checked */
};

void postbag__link_init(struct link *l, const struct postbag_port *port,
    const struct log *log, struct postbag_transport *transport,
    const struct postbag_transport_events *events,
    const struct link_options *options)
{
    memset(l, 0, sizeof(*l));
    l->port = port;
    l->log = log;
    l->transport = transport;
    l->events = events;
    l->options = *options;
    l->state = LINK_OFF;
    atomic_init(&l->up_generation, 0);
    atomic_init(&l->lost_generation, 0);
    atomic_init(&l->subscribed_generation, 0);
    atomic_init(&l->arrivals, 0);
    atomic_init(&l->hint, HINT_NONE);
    atomic_init(&l->renew, 0);
}

static uint32_t random_bits(struct link *l)
{
    uint32_t bits = 0x80000000u; /* a middle value, kept if random() fails */

    (void)l->port->random(l->port->ctx, &bits, sizeof(bits));
    return bits;
}

static int64_t ms(uint32_t value)
{
    return (int64_t)value * 1000;
}

static void log_notice(const struct link *l, const char *what)
{
    postbag__log(l->log, POSTBAG_LOG_NOTICE, POSTBAG_OK, "%s link: %s",
        l->options.name, what);
}

static int can_inspect(const struct link *l)
{
    return l->transport != NULL &&
           POSTBAG__TRANSPORT_HAS(l->transport->ops, inspect);
}

void postbag__link_inspect(struct link *l, int64_t now_us)
{
    memset(&l->path, 0, sizeof(l->path));
    l->inspected_us = now_us;
    if (can_inspect(l))
        l->transport->ops->inspect(l->transport, &l->path);
}

int postbag__link_is_alive(struct link *l, int64_t now_us)
{
    postbag__link_inspect(l, now_us);
    return postbag__link_stays_up(l) && !l->path.is_outage &&
           now_us >= l->hold_us;
}

static uint32_t quiet_limit_ms(const struct link *l)
{
    const struct link *other = l->sibling;

    return postbag__quiet_limit_ms(
        &l->path, other != NULL && other->state >= LINK_CONNECTING
                      ? other->path.round_trip_ms
                      : 0);
}

/* ---- waiting ---- */

/* Returns the wall clock minus the monotonic clock.  The result changes only
 * when the wall clock is set. */
static int64_t clock_offset_ms(const struct link *l, int64_t now_us)
{
    return l->port->wall_ms(l->port->ctx) - now_us / 1000;
}

static void wait_until(struct link *l, int64_t now_us, int64_t until_us)
{
    l->state = LINK_WAITING;
    l->is_leaving = 0;
    l->is_renewing = 0;
    l->next_us = until_us;
    l->clock_ms = clock_offset_ms(l, now_us);
}

void postbag__link_start(struct link *l, int64_t now_us)
{
    uint64_t part =
        (uint64_t)random_bits(l) * (l->options.start_jitter_ms - 1u);

    if (l->transport == NULL || l->state != LINK_OFF)
        return;
    wait_until(l, now_us, now_us + ms((uint32_t)(part >> 32)));
    if (l->next_us - now_us >= ms(1000))
        postbag__log(l->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
            "%s link: first try in %lu ms (start_jitter_ms)", l->options.name,
            (unsigned long)(part >> 32));
    l->is_first = 1;
    l->is_hasty = 0;
}

int postbag__link_is_starting(const struct link *l, int64_t now_us)
{
    return l->options.start_jitter_ms > 1 && l->state != LINK_OFF &&
           l->ends == 0 && l->hold_us <= now_us &&
           l->connects == (l->state == LINK_UP);
}

/* Returns 1 if the transport has reported a CONNACK for the latest attempt. */
static int had_connack(const struct link *l)
{
    return atomic_load(&l->up_generation) == l->generation;
}

/* Returns 1 if the sibling has returned since this waiting link failed.  A connection
 * that ended during the sibling's attempt does not follow, because some brokers end
 * the older of two connections with one login. */
static int may_follow(const struct link *l)
{
    const struct link *other = l->sibling;

    return other != NULL && other->state == LINK_UP && !l->is_first &&
           !l->has_followed &&
           l->failed_us <
               (l->has_failed_attempt ? other->up_us : other->attempt_us);
}

/* Returns when a waiting link may make its next attempt. */
static int64_t next_try(const struct link *l)
{
    int64_t at_us = l->next_us;

    if (may_follow(l))
        return greater(l->sibling->up_us, l->sibling->hold_us);
    if (!l->is_first && !l->is_rejected)
        at_us = lesser(at_us, postbag__early_tries_deadline(&l->early));
    return at_us > l->hold_us ? at_us : l->hold_us;
}

/* Ends the wait for the next connection attempt, for example when the network
 * is back or the clock has been set.
 *
 * The wait before the very first attempt is never cut short.  Its random length
 * spreads out devices that regain power together.  Such devices also get their
 * network and set their clocks at the same moment.  If those events ended the
 * wait, the devices would all connect at once. */
static void retry_now(struct link *l, int64_t now_us)
{
    if (!l->is_first && l->next_us > now_us)
        l->next_us = now_us;
}

/* Pauses connection attempts after a hint that the network is gone.  Each such
 * hint extends the pause, but only the first two are logged.  The pause lasts
 * at most reconnect_cap_ms from the last hint, because the hint that the
 * network is back may never come. */
static void pause_attempts(struct link *l, int64_t now_us)
{
    if (now_us >= l->hold_us)
        l->holds = 0;
    l->hold_us = now_us + ms(l->options.reconnect_cap_ms);
    if (l->holds >= 2)
        return;
    postbag__log(l->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
        "%s link: notified%s that the network is gone; no new attempt for %lu "
        "ms",
        l->options.name, l->holds == 0 ? "" : " again",
        (unsigned long)l->options.reconnect_cap_ms);
    l->holds++;
}

static void take_hint(struct link *l, int64_t now_us)
{
    int hint = atomic_exchange(&l->hint, HINT_NONE);

    if (hint == HINT_GONE)
        pause_attempts(l, now_us);
    if (hint == HINT_BACK) {
        l->hold_us = 0;
        if (l->state != LINK_WAITING)
            return;
        log_notice(l, "notified that the network is back");
        retry_now(l, now_us);
    }
}

/* Retries at once if the wall clock has been set.  A certificate that was
 * rejected because the clock said 1970 may be accepted with the correct time. */
static void follow_clock(struct link *l, int64_t now_us)
{
    int64_t clock_ms = clock_offset_ms(l, now_us);
    int64_t step_ms = clock_ms - l->clock_ms;

    if (step_ms <= STEP_MS && step_ms >= -STEP_MS)
        return;
    l->clock_ms = clock_ms;
    log_notice(l, "the clock was set");
    retry_now(l, now_us);
}

/* ---- backing off ---- */

/* Is the connection stable enough to reset the backoff?  It must have lasted
 * for stable_ms.  If it has sent anything, it must also have had an
 * acknowledgement, since a broker may take messages and never answer.
 *
 * An idle connection needs no acknowledgement.  Otherwise a device that sends
 * nothing would back off further with each outage. */
static int is_stable(const struct link *l, int64_t now_us)
{
    return l->state == LINK_UP && (l->proved || !l->was_used) &&
           now_us - l->up_us >= ms(l->options.stable_ms);
}

static int is_slow(enum link_verdict verdict)
{
    return verdict == LINK_SLOW || verdict == LINK_TAKEN_OVER ||
           verdict == LINK_QUOTA;
}

static int is_unanswered(const struct link *l)
{
    return l->state == LINK_CONNECTING && l->path.round_trip_ms == 0 &&
           l->error_code != POSTBAG_EREFUSED;
}

/* Records a failure for may_follow.  A link that has followed may do so again only
 * after a connection that worked, or after attempts of both links have failed.  So a
 * link that the broker keeps refusing backs off, however often its sibling returns. */
static void note_failure(struct link *l, int64_t now_us)
{
    int has_worked = l->state == LINK_UP && (l->proved || !l->was_used) &&
                     l->error_code != POSTBAG_EREFUSED;

    l->failed_us = is_unanswered(l) ? l->attempt_us : now_us;
    l->has_failed_attempt = l->state != LINK_UP;
    if (has_worked || is_stable(l, now_us) ||
        (l->has_failed_attempt && l->sibling != NULL &&
            l->sibling->has_failed_attempt))
        l->has_followed = 0;
}

static uint32_t draw_delay(struct link *l)
{
    uint32_t base = l->options.reconnect_base_ms;
    uint32_t cap = l->options.reconnect_cap_ms;
    uint32_t outage_cap = l->options.outage_retry_ms;

    if (is_slow(l->verdict) && base < SLOW_MS)
        base = SLOW_MS;
    if ((l->is_outage || is_unanswered(l)) && outage_cap != 0 &&
        outage_cap < cap)
        cap = outage_cap;
    return postbag__backoff_ms(l->failures, base, cap, random_bits(l));
}

/* Schedules the next attempt after a failure.  After a stable connection, the
 * same server is normally tried again, because the fault is probably local.
 * Otherwise the next server is normally tried. */
static void back_off(struct link *l, int64_t now_us)
{
    int is_taken = l->verdict == LINK_TAKEN_OVER;
    int is_elsewhere = l->verdict == LINK_OTHER_SERVER;
    int was_stable = is_stable(l, now_us);
    /* If postbag_reconnect was called during this attempt, the attempt may have
     * used old credentials.  It is then retried at once. */
    int was_stale = l->state == LINK_CONNECTING && l->is_renewing;

    note_failure(l, now_us);
    l->ends++;
    l->is_rejected |= is_slow(l->verdict);
    l->refusals += l->error_code == POSTBAG_EREFUSED;
    /* Do not reset the backoff if another client has taken over our session.
     * Otherwise two devices with the same client id would keep disconnecting
     * each other in quick succession. */
    if (was_stable && !is_taken)
        l->failures = 0;
    if (l->failures < 1000)
        l->failures++;
    /* Move on to the next server after a redirect or an unstable connection.  A
     * session takeover by another client is an exception, because the server is not
     * at fault. */
    if (is_elsewhere || (!was_stable && !is_taken))
        l->server++;
    /* Follow a redirect at once.  But wait before a second redirect in a row,
     * because the redirects may form a loop. */
    l->is_hasty = is_elsewhere && !l->is_hasty;
    l->has_learned = 0;
    wait_until(
        l, now_us, now_us + ms(l->is_hasty || was_stale ? 0 : draw_delay(l)));
    postbag__log(l->log, POSTBAG_LOG_WARNING, l->error_code,
        "%s link: %s; next try in %lu ms%s", l->options.name, l->error,
        (unsigned long)(greater(next_try(l) - now_us, 0) / 1000),
        l->hold_us > l->next_us ? ", since the network is gone" : "");
}

static void set_error(struct link *l, int code, const char *text)
{
    l->error_code = code;
    l->verdict = LINK_AGAIN;
    (void)snprintf(l->error, sizeof(l->error), "%s", text);
}

static void notify(const struct link *l, enum link_phase phase)
{
    if (l->observe != NULL)
        l->observe(l->observer, phase);
}

static void disconnect(struct link *l, unsigned abort)
{
    notify(l, LINK_CLOSING);
    l->transport->ops->disconnect(l->transport, abort);
    notify(l, LINK_CLOSED);
}

/* ---- connecting ---- */

static int follows_progress(const struct link *l)
{
    return l->options.connect_timeout_ms == 0 && can_inspect(l);
}

static uint32_t attempt_limit_ms(const struct link *l)
{
    if (l->options.connect_timeout_ms != 0)
        return l->options.connect_timeout_ms;
    return can_inspect(l) ? LONGEST_ATTEMPT_MS : BLIND_ATTEMPT_MS;
}

static void connect_now(struct link *l, int64_t now_us)
{
    struct postbag_connect c = {
        .session_expiry_s = l->options.session_expiry_s,
        .receive_max = l->options.receive_max,
        .max_packet = l->options.max_packet,
        .timeout_ms = attempt_limit_ms(l),
        .server = l->server,
        .will_topic = l->options.will_topic,
        .will_payload = l->options.will_payload,
    };
    int err;

    l->is_first = 0;
    l->is_outage = 0;
    l->is_rejected = 0;
    l->news = 0;
    l->attempt_us = now_us;
    l->path.round_trip_ms = l->path.round = 0;
    postbag__early_tries_take(&l->early, now_us);
    l->verdict = LINK_AGAIN;
    l->generation++;
    /* Skip a generation whose low 16 bits are 0.  A sent message's token keeps only
     * those bits of the generation.  In a token, generation 0 means "no
     * connection". */
    if ((l->generation & 0xffffu) == 0)
        l->generation++;
    c.generation = l->generation;
    err = l->transport->ops->connect(l->transport, &c, l->events);
    if (err == POSTBAG_OK) {
        l->state = LINK_CONNECTING;
        l->next_us = now_us + ms(follows_progress(l)
                                      ? postbag__quiet_limit_ms(&l->path, 0)
                                      : c.timeout_ms);
        return;
    }
    set_error(l, err, postbag_error_text(err));
    back_off(l, now_us);
}

/* Sets l->error and l->verdict after a lost connection.  Appends the broker's
 * reason code to l->error, unless l->lost.text already contains the code. */
static void classify_loss(struct link *l, int was_up)
{
    int reason = l->lost.reason;
    /* If the link never came up, `reason` is a CONNACK code.  Codes 1 to 5 then
     * have their MQTT 3.1.1 meanings, since MQTT 5 does not use them in a
     * CONNACK. */
    const char *meaning = postbag_reason_text(reason, !was_up);

    set_error(l, l->lost.err, l->lost.text);
    if (l->lost.err != POSTBAG_EREFUSED)
        return;
    l->verdict = was_up ? postbag__disconnect_verdict(reason)
                        : postbag__connack_verdict(reason);
    if (l->verdict == LINK_TAKEN_OVER)
        meaning = "another client uses this client id";
    if (strstr(l->lost.text, "0x") == NULL)
        (void)snprintf(l->error, sizeof(l->error), "%.130s: %s (0x%02x)",
            l->lost.text, meaning, (unsigned)reason & 0xffu);
    else if (l->verdict == LINK_TAKEN_OVER)
        (void)snprintf(
            l->error, sizeof(l->error), "%s: %s", meaning, l->lost.text);
}

static enum link_change take_lost(struct link *l, int64_t now_us)
{
    int was_up = had_connack(l);

    classify_loss(l, was_up);
    postbag__link_inspect(l, now_us);
    l->is_outage = l->path.is_outage && l->lost.err != POSTBAG_EREFUSED;
    l->is_rejected = !was_up && !l->is_outage && l->path.round_trip_ms != 0;
    disconnect(l, 1);
    if (l->lost.err == POSTBAG_EAGAIN && !was_up && !l->has_learned) {
        log_notice(l, l->error);
        wait_until(l, now_us, now_us);
        l->has_learned = 1;
        return LINK_WENT_DOWN;
    }
    if (l->lost.err == POSTBAG_EAGAIN)
        l->error_code = POSTBAG_ELINK;
    back_off(l, now_us);
    return LINK_WENT_DOWN;
}

/* Returns a certificate's state, and logs it if it differs from `before`. */
static int judge_certificate(const struct link *l, const char *whose,
    int64_t start_s, int64_t end_s, int before)
{
    int64_t now_s = l->port->wall_ms(l->port->ctx) / 1000;
    int state = certificate_state(start_s, end_s, now_s);
    long days = (long)((end_s - now_s) / DAY_S);

    if (state != before && state == CERTIFICATE_EXPIRED)
        postbag__log(l->log, POSTBAG_LOG_ERROR, POSTBAG_OK,
            "%s link: %s certificate has expired", l->options.name, whose);
    if (state != before && state == CERTIFICATE_EXPIRING)
        postbag__log(l->log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "%s link: %s certificate expires in %s%ld day%s", l->options.name,
            whose, days == 0 ? "less than " : "", days == 0 ? 1 : days,
            days > 1 ? "s" : "");
    return state;
}

/* Near the end of our certificate, asks the transport for its dates again.  It may
 * have been renewed while the connection stayed up. */
static void check_certificate(struct link *l, int64_t now_us, int before)
{
    int64_t *end_s = &l->info.own_certificate_end_s;

    if (certificate_state(0, *end_s, l->port->wall_ms(l->port->ctx) / 1000) &&
        POSTBAG__TRANSPORT_HAS(l->transport->ops, validity))
        l->transport->ops->validity(
            l->transport, &l->certificate_start_s, end_s);
    l->certificate =
        judge_certificate(l, "our", l->certificate_start_s, *end_s, before);
    l->certificate_us = now_us + CERTIFICATE_US;
}

static void log_certificate_warning(struct link *l)
{
    struct postbag_transport *t = l->transport;
    const char *text = POSTBAG__TRANSPORT_HAS(t->ops, certificate_warning)
                           ? t->ops->certificate_warning(t)
                           : NULL;

    if (text != NULL && text != l->certificate_warning)
        postbag__log(l->log, POSTBAG_LOG_WARNING, POSTBAG_OK, "%s link: %s",
            l->options.name, text);
    l->certificate_warning = text;
}

static enum link_change take_up(struct link *l, int64_t now_us)
{
    char server[24] = "";

    l->info = l->up_info;
    l->state = LINK_UP;
    l->server = l->info.server;
    l->up_us = now_us;
    l->handshake_us = now_us - l->attempt_us;
    l->early.left = 0;
    l->has_failed_attempt = 0;
    l->hold_us = 0; /* the connection proves that the network is back */
    l->is_renewing = 0;
    l->suback_us = 0;
    l->is_subscribed = 0;
    l->proved = 0;
    l->was_used = 0;
    l->has_learned = 0;
    l->owes_will = l->options.will_topic != NULL;
    l->connects++;
    if (l->server != 0)
        (void)snprintf(server, sizeof(server), ", server %lu",
            (unsigned long)l->server + 1);
    postbag__log(l->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
        "%s link: connected (MQTT %s%s%s)", l->options.name,
        l->info.mqtt_version >= 5 ? "5" : "3.1.1",
        l->info.session_present ? ", session kept" : "", server);
    check_certificate(l, now_us, CERTIFICATE_OK);
    (void)judge_certificate(
        l, "the broker's", 0, l->info.server_certificate_end_s, CERTIFICATE_OK);
    log_certificate_warning(l);
    notify(l, LINK_OPENED);
    return LINK_CAME_UP;
}

/* ---- timeouts ---- */

static enum link_change time_out(struct link *l, int64_t now_us,
    const char *what, uint32_t limit_ms, const char *option)
{
    char why[80 + sizeof(l->path.peer)];

    (void)snprintf(why, sizeof(why), "no %s within %lu ms (%s)%s%s", what,
        (unsigned long)limit_ms, option, l->path.peer[0] != '\0' ? ", at " : "",
        l->path.peer);
    postbag__link_fail(l, now_us, why);
    return LINK_WENT_DOWN;
}

/* Times out a connection attempt, or extends its deadline if packets still
 * arrive.  Call it once next_us has passed. */
static enum link_change await_connack(struct link *l, int64_t now_us)
{
    uint32_t limit_ms = attempt_limit_ms(l);
    int64_t end_us = l->attempt_us + ms(limit_ms);

    postbag__link_inspect(l, now_us);
    if (now_us < end_us) {
        l->next_us = lesser(
            end_us, now_us + ms(quiet_limit_ms(l)) - ms(l->path.quiet_ms));
        if (now_us < l->next_us)
            return LINK_SAME;
        limit_ms = (uint32_t)(now_us - l->attempt_us) / 1000;
    }
    return time_out(l, now_us, "connection", limit_ms, "connect_timeout_ms");
}

static uint32_t suback_limit_ms(const struct link *l)
{
    uint32_t slow_ms = quiet_limit_ms(l);

    if (l->options.ack_timeout_ms != 0)
        return l->options.ack_timeout_ms;
    return slow_ms > SUBACK_MS ? slow_ms : SUBACK_MS;
}

static void expect_suback(struct link *l, int64_t now_us)
{
    postbag__link_inspect(l, now_us);
    l->suback_us = now_us + ms(suback_limit_ms(l));
    l->seen_bytes = l->path.bytes_received;
    l->seen_arrivals = atomic_load(&l->arrivals);
}

void postbag__link_subscribe(
    struct link *l, int64_t now_us, const char *const *filters, size_t count)
{
    l->was_used = 1;
    expect_suback(l, now_us);
    if (l->transport->ops->subscribe(l->transport, filters, count) !=
        POSTBAG_OK)
        postbag__link_fail(l, now_us, "the subscription failed");
}

void postbag__link_update_with_ids(struct link *l, int64_t now_us,
    struct postbag_subscription *list, const uint32_t *ids, size_t count)
{
    struct postbag_transport *t = l->transport;

    if (count == 0) {
        l->is_subscribed = 1;
        return;
    }
    l->was_used = 1;
    atomic_store(&l->subscribed_generation, 0);
    expect_suback(l, now_us);
    int err = ids != NULL ? t->ops->update_with_ids(t, list, ids, count)
                          : t->ops->update_subscriptions(t, list, count);
    if (err != POSTBAG_OK)
        postbag__link_fail(l, now_us, "the subscription failed");
}

void postbag__link_update(struct link *l, int64_t now_us,
    struct postbag_subscription *list, size_t count)
{
    postbag__link_update_with_ids(l, now_us, list, NULL, count);
}

/* Checks whether the SUBACK has arrived, and disconnects if it is overdue.  A
 * connection without subscriptions would look healthy, but deliver no commands. */
static enum link_change await_suback(struct link *l, int64_t now_us)
{
    if (atomic_load(&l->subscribed_generation) == l->generation) {
        l->suback_us = 0;
        /* Count the SUBACK as proof that the connection works.  The first command
         * would also prove it, but may not come for weeks. */
        l->proved = 1;
        /* This log line is about receiving, so it calls every receiving link
         * "inbound".  That includes the link named "outbound", if
         * single_connection is set.  A link with a Receive Maximum is a
         * receiving link: it gets commands or messages to forward. */
        if (!l->is_subscribed)
            postbag__log(l->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
                "%s link: subscribed",
                l->options.receive_max != 0 ? "inbound" : l->options.name);
        l->is_subscribed = 1;
        return LINK_SAME;
    }
    if (now_us < l->suback_us)
        return LINK_SAME;
    /* Keep waiting while data arrives.  Thousands of queued commands, or one
     * large command, may come before the SUBACK. */
    if (atomic_load(&l->arrivals) != l->seen_arrivals ||
        l->path.bytes_received - l->seen_bytes >
            suback_limit_ms(l) / PING_MS_PER_BYTE) {
        expect_suback(l, now_us);
        return LINK_SAME;
    }
    return time_out(l, now_us, "SUBACK", suback_limit_ms(l), "ack_timeout_ms");
}

/* ---- changes of the network ---- */

void postbag__link_note_network(
    struct link *l, int64_t now_us, unsigned reasons)
{
    reasons &= POSTBAG_ROUTE_ADDED | POSTBAG_ADDRESS_REMOVED | POSTBAG_RESUMED;
    if (reasons == 0)
        return;
    /* Network changes come in groups, so handle them only after SETTLE_US.  Add a
     * random delay of up to about a second. */
    if (l->news == 0 || l->state < LINK_CONNECTING)
        l->news_us = now_us + SETTLE_US + (random_bits(l) >> 12);
    l->news |= reasons;
    if (reasons != POSTBAG_ADDRESS_REMOVED)
        postbag__early_tries_grant(&l->early, l->news_us);
}

/* Handles the pending network events.  Returns the reason why the attempt or
 * connection must end, or NULL. */
static const char *take_news(struct link *l, int64_t now_us)
{
    const struct postbag_transport_ops *ops = l->transport->ops;
    unsigned news = l->news;

    l->news = 0;
    if (news & POSTBAG_RESUMED)
        return "the system was suspended";
    if (POSTBAG__TRANSPORT_HAS(ops, is_stranded) &&
        ops->is_stranded(l->transport))
        return "the network has changed";
    /* After a network change, a few early connection attempts may skip the backoff.
     * A link that is still up does not need them, so cancel them.  Its connection
     * has survived the change, and a later disconnect must have another cause. */
    if (l->state == LINK_UP)
        l->early.left = 0;
    postbag__link_inspect(l, now_us);
    /* Restart a connection attempt that has had no answer yet.  Its packets may
     * have taken a route that was valid only before the network changed. */
    if (l->state == LINK_CONNECTING && l->path.round_trip_ms == 0 &&
        l->path.quiet_ms != 0 &&
        now_us >= postbag__early_tries_deadline(&l->early))
        return "the network has changed";
    return NULL;
}

static enum link_change abandon(struct link *l, int64_t now_us, const char *why)
{
    uint32_t server = l->server;

    set_error(l, POSTBAG_ELINK, why);
    l->is_outage = 1;
    disconnect(l, 1);
    back_off(l, now_us);
    l->server = server; /* the server is not at fault */
    return LINK_WENT_DOWN;
}

/* ---- planned disconnects ---- */

/* Returns the time at which to switch from a fallback server back to the first
 * server.  The switch is postponed while the network is reported gone, because the
 * new connection would fail. */
static int64_t leave_us(const struct link *l)
{
    int64_t at_us = l->up_us + (int64_t)l->options.first_server_s * 1000000;

    if (l->info.server == 0)
        return INT64_MAX;
    return at_us > l->hold_us ? at_us : l->hold_us;
}

static void begin_to_leave(struct link *l, int64_t now_us)
{
    l->is_leaving = 1;
    l->next_us = now_us + LEAVE_US;
}

/* Handles a call of postbag_reconnect.  A connection attempt or a disconnect
 * that is already under way is not interrupted. */
static void take_renewal(struct link *l, int64_t now_us)
{
    if (atomic_exchange(&l->renew, 0) == 0)
        return;
    log_notice(l, "reconnect requested");
    l->renewals++;
    l->hold_us = 0; /* the request implies that there is a network */
    if (l->state == LINK_WAITING)
        retry_now(l, now_us);
    if (l->state == LINK_CONNECTING)
        l->is_renewing = 1;
    if (l->state != LINK_UP || l->is_leaving)
        return;
    l->is_renewing = 1;
    begin_to_leave(l, now_us);
}

void postbag__link_note_denial(struct link *l, int64_t now_us)
{
    if (l->state != LINK_UP || l->is_leaving ||
        now_us - l->up_us < ms(LOGIN_MS))
        return;
    log_notice(l, "logging in again, in case our rights have changed");
    l->is_renewing = 1;
    begin_to_leave(l, now_us);
}

void postbag__link_note_suback(struct link *l, int reason, int64_t now_us)
{
    /* MQTT 3.1.1 has only the code 0x80 for a refusal. */
    if (reason == 0x80 || postbag__is_denial(reason))
        postbag__link_note_denial(l, now_us);
}

void postbag__link_leave(struct link *l, int64_t now_us)
{
    disconnect(l, l->owes_will);
    if (is_stable(l, now_us))
        l->failures = 0;
    if (!l->is_renewing) {
        log_notice(l, "back to the first server");
        l->server = 0;
    }
    l->is_hasty = 0;
    l->failed_us = now_us;
    wait_until(l, now_us, now_us);
}

/* ---- the step ---- */

static enum link_change step_connection(struct link *l, int64_t now_us)
{
    const char *why;

    if (atomic_load(&l->lost_generation) == l->generation)
        return take_lost(l, now_us);
    if (l->state == LINK_CONNECTING &&
        atomic_load(&l->up_generation) == l->generation)
        return take_up(l, now_us);
    why = l->news != 0 && now_us >= l->news_us ? take_news(l, now_us) : NULL;
    if (why != NULL)
        return abandon(l, now_us, why);
    if (now_us - l->inspected_us >= INSPECT_US)
        postbag__link_inspect(l, now_us);
    if (l->state == LINK_CONNECTING)
        return now_us >= l->next_us ? await_connack(l, now_us) : LINK_SAME;
    if (!l->is_leaving && now_us >= leave_us(l))
        begin_to_leave(l, now_us);
    return l->suback_us != 0 ? await_suback(l, now_us) : LINK_SAME;
}

enum link_change postbag__link_step(struct link *l, int64_t now_us)
{
    if (l->transport == NULL)
        return LINK_SAME; /* this link is not configured */
    take_hint(l, now_us);
    take_renewal(l, now_us);
    if (l->state == LINK_OFF)
        return LINK_SAME;
    if (now_us >= l->certificate_us)
        check_certificate(l, now_us, l->certificate);
    if (l->state != LINK_WAITING)
        return step_connection(l, now_us);
    follow_clock(l, now_us);
    if (now_us < next_try(l))
        return LINK_SAME;
    if (may_follow(l)) {
        log_notice(l, "trying at once, because the other link is back");
        l->has_followed = 1;
        l->server = l->sibling->info.server;
    }
    notify(l, LINK_OPENING);
    connect_now(l, now_us);
    return LINK_SAME;
}

int64_t postbag__link_deadline(const struct link *l)
{
    int64_t at_us = l->news != 0 ? l->news_us : INT64_MAX;

    switch (l->state) {
    case LINK_WAITING:
        return next_try(l);
    case LINK_CONNECTING:
        return lesser(at_us, l->next_us);
    case LINK_UP:
        if (l->suback_us != 0)
            at_us = lesser(at_us, l->suback_us);
        return lesser(at_us, l->is_leaving ? l->next_us : leave_us(l));
    case LINK_OFF:
        break;
    }
    return INT64_MAX;
}

void postbag__link_fail(struct link *l, int64_t now_us, const char *why)
{
    if (l->state != LINK_CONNECTING && l->state != LINK_UP)
        return;
    l->timeouts++;
    postbag__link_inspect(l, now_us);
    l->is_outage = l->path.is_outage != 0;
    set_error(l, POSTBAG_ELINK, why);
    disconnect(l, 1);
    back_off(l, now_us);
}

void postbag__link_ease(
    struct link *l, int64_t now_us, uint32_t failures, const char *why)
{
    if (l->state != LINK_WAITING || !had_connack(l) || l->failures <= failures)
        return;
    l->failures = failures;
    l->next_us = now_us + ms(draw_delay(l));
    postbag__log(l->log, POSTBAG_LOG_NOTICE, POSTBAG_OK,
        "%s link: %s; next try in %lu ms", l->options.name, why,
        (unsigned long)(greater(next_try(l) - now_us, 0) / 1000));
}

void postbag__link_stop(struct link *l)
{
    if (l->state == LINK_UP || l->state == LINK_CONNECTING)
        disconnect(l, l->owes_will);
    l->state = LINK_OFF;
}

/* ---- events from other threads ---- */

/* The functions below pass events to the engine's thread.  Each writes the event's
 * data first, and then sets an atomic variable.  So the data is complete when the
 * engine's thread sees that variable change. */
void postbag__link_note_up(
    struct link *l, uint32_t generation, const struct postbag_link *info)
{
    l->up_info = *info;
    atomic_store(&l->up_generation, generation);
}

void postbag__link_note_lost(
    struct link *l, uint32_t generation, int err, int reason, const char *text)
{
    l->lost.err = err;
    l->lost.reason = reason;
    postbag__printable(l->lost.text, sizeof(l->lost.text),
        text == NULL ? postbag_error_text(err) : text);
    atomic_store(&l->lost_generation, generation);
}

void postbag__link_note_subscribed(struct link *l, uint32_t generation)
{
    atomic_store(&l->subscribed_generation, generation);
}

void postbag__link_note_arrived(struct link *l)
{
    (void)atomic_fetch_add(&l->arrivals, 1);
}

void postbag__link_note_hint(struct link *l, int is_up)
{
    atomic_store(&l->hint, is_up ? HINT_BACK : HINT_GONE);
}

void postbag__link_note_renewal(struct link *l)
{
    atomic_store(&l->renew, 1);
}
