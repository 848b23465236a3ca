/* SPDX-License-Identifier: MIT */
/* See acl.h. */
#include "acl.h"

#include "world.h"

enum { ALL_TOPICS = 15, MANY_HELD = 100 };

void acl_step(struct world *w)
{
    w->acl.is_disk_tight |=
        w->p.tight_bytes != 0 && w->acl.denied != 0 && w->seen.held > MANY_HELD;
}

void acl_correct(struct world *w)
{
    w->acl = (struct acl){
        .was_disk_tight = w->acl.was_disk_tight || w->acl.is_disk_tight};
    trace_line(w, "broker: the ACL is right");
}

void acl_inject(struct world *w, enum sim_event fault)
{
    struct acl *acl = &w->acl;
    uint32_t first = w->p.mqtt_version < 5 ? ACL_CLOSES : ACL_REFUSES;
    uint32_t end =
        w->p.has_all_denials ? ACL_DENIAL_MODES : ACL_CALLS_IT_INVALID;

    if (first >= end)
        return;
    if (acl->denied != 0) {
        acl_correct(w);
        return;
    }
    acl->denied = rng_chance(&w->rng, 300) ? ALL_TOPICS
                                           : 1 + rng_below(&w->rng, ALL_TOPICS);
    acl->denial_mode =
        (enum acl_denial_mode)(first + rng_below(&w->rng, end - first));
    count_event(w, fault);
    trace_line(w, "broker: the ACL denies 0x%x in manner %d", acl->denied,
        (int)acl->denial_mode);
}

int acl_denies(const struct world *w, const struct message *m)
{
    return (w->acl.denied >> (model_topic(w, m) & 3) & 1) != 0;
}

int acl_denies_packet(const struct world *w, const struct message *m)
{
    return w->broker.form == FORM_BUNDLE ? (w->acl.denied & 1) != 0
                                         : acl_denies(w, m);
}

int acl_ends_connections(const struct world *w)
{
    return w->acl.denial_mode != ACL_REFUSES &&
           w->acl.denial_mode != ACL_CALLS_IT_INVALID;
}

int acl_may_be_probe(const struct world *w, const struct message *m)
{
    uint32_t window = w->p.config.window != 0 ? w->p.config.window : 64;

    return (w->acl.is_disk_tight || w->acl.was_disk_tight) && m->acked == 0 &&
           m->state == 0 && m->seq > w->seen.lanes[m->lane].acked + window;
}

/* Schedules the broker's answer to a packet that the ACL denies. denial_mode
 * selects the answer: a PUBACK that refuses the packet, that PUBACK followed by
 * a hang-up, a DISCONNECT, or only a hang-up. Before it ends the connection,
 * the broker answers all earlier packets, except in the mode
 * ACL_CLOSES_AT_ONCE. */
void acl_answer(struct wire *wire, struct flight *flight)
{
    static const enum sim_event marks[] = {[ACL_REFUSES] = DENIED,
        [ACL_HANGS_UP] = DENIED_AND_HUNG_UP,
        [ACL_DISCONNECTS] = DENIED_BY_DISCONNECT,
        [ACL_CALLS_IT_INVALID] = DENIED_AS_INVALID,
        [ACL_CLOSES] = DENIED_SILENTLY,
        [ACL_CLOSES_AT_ONCE] = DENIED_SILENTLY};
    struct world *w = wire->world;
    enum acl_denial_mode denial_mode = w->acl.denial_mode;

    count_event(w, marks[denial_mode]);
    if (denial_mode == ACL_CALLS_IT_INVALID)
        flight->reason = TOPIC_NAME_INVALID;
    if (!acl_ends_connections(w))
        return;
    wire->is_deaf |= denial_mode == ACL_CLOSES_AT_ONCE;
    for (int i = 0; i < wire->flight_count; i++)
        if (wire->flights[i].ack_us > flight->ack_us)
            flight->ack_us = wire->flights[i].ack_us;
    wire->is_mute = 1;
    wire->lost_us = flight->ack_us + 1000;
    wire->lost_err = POSTBAG_ELINK;
    wire->lost_reason = 0;
    if (denial_mode == ACL_HANGS_UP)
        return;
    flight->ack_us = 0;
    if (denial_mode != ACL_DISCONNECTS)
        return;
    wire->lost_err = POSTBAG_EREFUSED;
    wire->lost_reason = NOT_AUTHORIZED;
}
