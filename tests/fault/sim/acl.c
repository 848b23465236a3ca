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
    w->acl = (struct acl){0};
    trace_line(w, "broker: the ACL is right");
}

void acl_inject(struct world *w, enum sim_event fault)
{
    struct acl *acl = &w->acl;

    if (w->p.mqtt_version < 5)
        return;
    if (acl->denied != 0) {
        acl_correct(w);
        return;
    }
    acl->denied = rng_chance(&w->rng, 300) ? ALL_TOPICS
                                           : 1 + rng_below(&w->rng, ALL_TOPICS);
    acl->denial_mode =
        (enum acl_denial_mode)rng_below(&w->rng, ACL_DENIAL_MODES);
    count_event(w, fault);
    trace_line(w, "broker: the ACL denies 0x%x in manner %d", acl->denied,
        (int)acl->denial_mode);
}

int acl_denies(const struct world *w, const struct message *m)
{
    return w->acl.denied >> (model_topic(w, m) & 3) & 1;
}

int acl_may_be_probe(const struct world *w, const struct message *m)
{
    return w->acl.is_disk_tight && m->acked == 0 && m->state == 0 &&
           m->seq > w->seen.lanes[m->lane].acked + w->p.config.window;
}

/* Schedules the broker's answer to a packet that the ACL denies. Depending on
 * denial_mode, the broker refuses it in a PUBACK, sends a DISCONNECT, or sends the
 * PUBACK and hangs up. The broker answers all earlier packets before it ends the
 * connection. */
void acl_answer(struct wire *wire, struct flight *flight)
{
    static const enum sim_event marks[] = {[ACL_REFUSES] = DENIED,
        [ACL_HANGS_UP] = DENIED_AND_HUNG_UP,
        [ACL_DISCONNECTS] = DENIED_BY_DISCONNECT};
    struct world *w = wire->world;
    enum acl_denial_mode denial_mode = w->acl.denial_mode;

    count_event(w, marks[denial_mode]);
    if (denial_mode == ACL_REFUSES)
        return;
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
    wire->lost_err = POSTBAG_EREFUSED;
    wire->lost_reason = NOT_AUTHORIZED;
}
