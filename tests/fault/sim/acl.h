/* SPDX-License-Identifier: MIT */
/*
 * The broker's ACL.  While it is wrong, it denies some or all topics with the
 * reason 0x87, which needs MQTT 5.
 */
#ifndef POSTBAG_SIM_ACL_H
#define POSTBAG_SIM_ACL_H

#include <stdint.h>

#include "marks.h"

struct flight;
struct message;
struct wire;
struct world;

enum { NOT_AUTHORIZED = 0x87 };

enum acl_denial_mode {
    ACL_REFUSES,
    ACL_HANGS_UP,
    ACL_DISCONNECTS,
    ACL_DENIAL_MODES
};

struct acl {
    /* If bit i is set, the topics whose number is i modulo 4 are denied. */
    uint32_t denied;
    enum acl_denial_mode denial_mode;
    /* The port reports little free space, until the ACL is corrected. */
    int is_disk_tight;
};

/* Toggles the broker's ACL: corrects it if it denies topics, and otherwise makes
 * it deny random ones. */
void acl_inject(struct world *w, enum sim_event fault);
/* Sets is_disk_tight once many messages are held while the ACL is wrong. The
 * held messages then exceed the disk space that is allowed for them. Does
 * nothing in an episode whose tight_bytes is 0. */
void acl_step(struct world *w);
void acl_correct(struct world *w);
int acl_denies(const struct world *w, const struct message *m);
/* Returns 1 if the relay may be sending m as a probe, ahead of its turn. That
 * is possible when the disk is nearly full and m's seq exceeds the cursor by
 * more than the option `window`. The relay may send such a message again when
 * its turn comes. */
int acl_may_be_probe(const struct world *w, const struct message *m);
/* Plans the broker's answer to a packet that the ACL denies. Call it before the
 * packet is added to wire->flights. */
void acl_answer(struct wire *wire, struct flight *flight);

#endif
