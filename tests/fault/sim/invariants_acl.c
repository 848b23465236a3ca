/* SPDX-License-Identifier: MIT */
/* The invariants that apply when the broker's ACL wrongly denies messages. See
 * invariants.h. */
#include <inttypes.h>
#include <string.h>

#include "invariants.h"
#include "world.h"

static int has_default_limits(const struct world *w)
{
    const struct postbag_config *c = &w->p.config;

    return c->max_attempts == 0 && c->held_max_rows == 0 &&
           c->held_max_per_key == 0;
}

static int was_later_one_accepted(
    const struct world *w, const struct message *m)
{
    for (int i = 0; i < w->model.message_count; i++) {
        const struct message *later = &w->model.messages[i];

        if (later->acked > 0 && later->seq > m->seq &&
            model_topic(w, later) == model_topic(w, m))
            return 1;
    }
    return 0;
}

/* Returns 1 if m must still be sent: it is held or above its lane's cursor, and
 * is not dead. */
static int waits(const struct world *w, const struct message *m)
{
    if (!model_is_committed(w, m) || m->state == 'd')
        return 0;
    return m->state != 0 ||
           (m->is_stored && m->seq > w->seen.lanes[m->lane].acked);
}

/* Returns 1 if the relay may make m dead after the broker has hung up on it
 * without a reason code. The relay can distinguish a forbidden topic from a bad
 * message only by sending another message of that topic. So m may die if its
 * lane has no later such message waiting, other than those with m's key. A
 * relay may give up only one message per topic in this way, until the broker
 * accepts a later one. */
static int may_be_given_up(const struct world *w, const struct message *m)
{
    for (int i = 0; i < w->model.message_count; i++) {
        const struct message *other = &w->model.messages[i];

        if (other == m || model_topic(w, other) != model_topic(w, m))
            continue;
        if (other->given_up_by == w->owner_number &&
            !was_later_one_accepted(w, other))
            return 0;
        if (other->seq > m->seq && other->lane == m->lane &&
            (m->key == 0 || other->key != m->key) && waits(w, other) &&
            other->seq <= w->before.newest && !model_may_drop(w, other))
            return 0;
    }
    return w->count[DENIED_SILENTLY] > 0;
}

/* Checks that m has not become dead merely because the ACL denies it. A broker
 * may deny m by closing the connection. That makes m a suspect, but must not
 * make it dead, unless may_be_given_up allows it. */
void A1_not_dead_of_the_acl(
    struct world *w, struct message *m, const char *error)
{
    int has_hung_up = m->is_denied && strstr(error, "the link died") != NULL;
    int is_of_acl = has_hung_up || strstr(error, "not authorized") != NULL ||
                    strstr(error, "topic name invalid") != NULL;

    if (!is_of_acl || !has_default_limits(w) || was_later_one_accepted(w, m))
        return;
    if (has_hung_up && may_be_given_up(w, m))
        m->given_up_by = w->owner_number;
    else
        violation(w, "A1_not_dead_of_the_acl", "m%d is dead: %s",
            (int)(m - w->model.messages), error);
}

/* Drops of dead letters are allowed here. The relay drops those when they
 * exceed their share of the disk, even if the broker has accepted nothing. */
void A2_nothing_gives_way_in_vain(struct world *w)
{
    int64_t dead = 0;

    if (w->seen.lost_overflow == 0 || w->count[DELIVERED] > 0)
        return;
    for (int i = 0; i < w->model.message_count; i++)
        dead += w->model.messages[i].was_dead ||
                w->model.messages[i].is_refused_permanently;
    if (w->seen.lost_overflow > dead)
        violation(w, "A2_nothing_gives_way_in_vain",
            "%" PRId64 " were dropped, and the broker has accepted nothing",
            w->seen.lost_overflow);
}

static int waits_behind_denied(const struct world *w, const struct message *m)
{
    for (int i = 0; m->key != 0 && i < w->model.message_count; i++) {
        const struct message *older = &w->model.messages[i];

        if (older->key == m->key && older->lane == m->lane &&
            older->seq < m->seq && waits(w, older) && acl_denies(w, older))
            return 1;
    }
    return 0;
}

/* Returns 1 if each message has its own topic and the broker denies a message by
 * ending the connection. The relay then has to reconnect for each denied message,
 * which delays the allowed messages. This is a known limit, so the test accepts
 * that delay. */
static int are_denials_too_costly(const struct world *w)
{
    return w->p.topics == 0 && w->acl.denial_mode != ACL_REFUSES;
}

/* Returns 1 if m has expired in the log and blocks no key. It will never be sent,
 * so the relay leaves it there until the older rows of its lane are settled. */
static int only_awaits_its_drop(const struct world *w, const struct message *m)
{
    return m->key == 0 && m->state == 0 && m->ttl_ms != 0 &&
           w->now_us - m->put_us > (int64_t)m->ttl_ms * 1000;
}

int A3_allowed_one_that_waits(const struct world *w)
{
    if (!has_default_limits(w) || are_denials_too_costly(w))
        return -1;
    for (int i = 0; i < w->model.message_count; i++) {
        const struct message *m = &w->model.messages[i];

        if (m->acked == 0 && waits(w, m) && !acl_denies(w, m) &&
            !waits_behind_denied(w, m) && !only_awaits_its_drop(w, m))
            return i;
    }
    return -1;
}

int A4_denied_one_that_waits(const struct world *w)
{
    for (int i = 0; i < w->model.message_count; i++)
        if (w->model.messages[i].is_denied && waits(w, &w->model.messages[i]))
            return i;
    return -1;
}
