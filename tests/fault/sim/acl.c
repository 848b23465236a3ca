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
    say(w, "broker: the ACL is right");
}

void acl_strike(struct world *w, enum sim_mark fault)
{
    struct acl *acl = &w->acl;

    if (w->p.mqtt_version < 5)
        return;
    if (acl->denied != 0) {
        acl_correct(w);
        return;
    }
    acl->denied = luck_hits(&w->luck, 300)
                      ? ALL_TOPICS
                      : 1 + luck_below(&w->luck, ALL_TOPICS);
    acl->manner = (enum acl_manner)luck_below(&w->luck, ACL_MANNERS);
    happened(w, fault);
    say(w, "broker: the ACL denies 0x%x in manner %d", acl->denied,
        (int)acl->manner);
}

int acl_denies(const struct world *w, const struct message *m)
{
    return w->acl.denied >> (book_topic(w, m) & 3) & 1;
}

int acl_may_be_probe(const struct world *w, const struct message *m)
{
    return w->acl.is_disk_tight && m->acked == 0 && m->state == 0 &&
           m->seq > w->seen.lanes[m->lane].acked + w->p.config.window;
}

/* Plans how the broker denies a packet: by a PUBACK, a DISCONNECT, or a PUBACK
 * and a hang-up. Before it ends the connection, it answers all earlier
 * packets. */
void acl_answer(struct wire *wire, struct flight *flight)
{
    static const enum sim_mark marks[] = {[ACL_REFUSES] = DENIED,
        [ACL_HANGS_UP] = DENIED_AND_HUNG_UP,
        [ACL_DISCONNECTS] = DENIED_BY_DISCONNECT};
    struct world *w = wire->world;
    enum acl_manner manner = w->acl.manner;

    happened(w, marks[manner]);
    if (manner == ACL_REFUSES)
        return;
    for (int i = 0; i < wire->flight_count; i++)
        if (wire->flights[i].ack_us > flight->ack_us)
            flight->ack_us = wire->flights[i].ack_us;
    wire->is_mute = 1;
    wire->lost_us = flight->ack_us + 1000;
    wire->lost_err = POSTBAG_ELINK;
    wire->lost_reason = 0;
    if (manner == ACL_HANGS_UP)
        return;
    flight->ack_us = 0;
    wire->lost_err = POSTBAG_EREFUSED;
    wire->lost_reason = NOT_AUTHORIZED;
}
