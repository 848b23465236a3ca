/* SPDX-License-Identifier: MIT */
/*
 * Simulates a misconfigured ACL on the broker. Until the ACL is corrected, the
 * broker denies some or all topics, with a reason code or by ending the connection.
 * An MQTT 3.1.1 broker can only end the connection.
 */
#ifndef POSTBAG_SIM_ACL_H
#define POSTBAG_SIM_ACL_H

#include <stdint.h>

#include "marks.h"

struct flight;
struct message;
struct wire;
struct world;

enum { NOT_AUTHORIZED = 0x87, TOPIC_NAME_INVALID = 0x90 };

enum acl_denial_mode {
    ACL_REFUSES,
    ACL_HANGS_UP,
    ACL_DISCONNECTS,
    /* The next three modes occur only if the episode sets has_all_denials.
     * ejabberd answers with "topic name invalid". RabbitMQ and Aedes close the
     * connection without an answer. */
    ACL_CALLS_IT_INVALID,
    ACL_CLOSES,
    ACL_CLOSES_AT_ONCE, /* earlier packets get no PUBACK either */
    ACL_DENIAL_MODES
};

struct acl {
    /* A bit mask of the denied topics. Topic number n is denied if bit n % 4 is
     * set. */
    uint32_t denied;
    enum acl_denial_mode denial_mode;
    /* If set, the simulated port reports little free disk space. Correcting the ACL
     * clears this flag. */
    int is_disk_tight;
    /* Set if the disk was nearly full before the ACL was corrected. The relay
     * may still act on the free space that it measured then. */
    int was_disk_tight;
};

/* Toggles the broker's ACL: corrects it if it denies topics, and otherwise makes
 * it deny random ones. */
void acl_inject(struct world *w, enum sim_event fault);
/* Makes the disk nearly full (is_disk_tight) once the wrong ACL has caused many
 * held messages. Those messages then exceed the disk space that is allowed for
 * them. Does nothing if the episode's parameter tight_bytes is 0. */
void acl_step(struct world *w);
void acl_correct(struct world *w);
int acl_denies(const struct world *w, const struct message *m);
/* The same for the packet that is carrying m.  A bundle counts as the first topic. */
int acl_denies_packet(const struct world *w, const struct message *m);
int acl_ends_connections(const struct world *w);
/* Returns 1 if a send of m may be a probe. On a nearly full disk, the relay may
 * pick a probe from far ahead in the log, and send that message again when its turn
 * comes. "Far ahead" means that m's seq exceeds the cursor by more than the option
 * `window`. */
int acl_may_be_probe(const struct world *w, const struct message *m);
/* Plans the broker's answer to a packet that the ACL denies. Call it before the
 * packet is added to wire->flights. */
void acl_answer(struct wire *wire, struct flight *flight);

#endif
