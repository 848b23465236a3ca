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

enum acl_manner { ACL_REFUSES, ACL_HANGS_UP, ACL_DISCONNECTS, ACL_MANNERS };

struct acl {
    uint32_t denied; /* bit i: the topics whose number is i modulo 4 */
    enum acl_manner manner;
    int is_disk_tight; /* until the ACL is right */
};

/* Makes a right ACL wrong, and a wrong one right. */
void acl_strike(struct world *w, enum sim_mark fault);
/* The disk gets tight once enough messages are held to exceed their share. */
void acl_step(struct world *w);
void acl_correct(struct world *w);
int acl_denies(const struct world *w, const struct message *m);
/* On a tight disk, a message far behind waiting ones may be sent as a probe.  It
 * is then sent once more (sender/retry/pass.c). */
int acl_may_be_probe(const struct world *w, const struct message *m);
/* Answers a packet that it denies, before that joins the wire's flights. */
void acl_answer(struct wire *wire, struct flight *flight);

#endif
