/* SPDX-License-Identifier: MIT */
/*
 * The invariants, each checked by the function of the same name. Packet
 * invariants are checked when a packet is sent, row invariants when the row is
 * read, and the others after each step or at the end of the episode.
 */
#ifndef POSTBAG_SIM_INVARIANTS_H
#define POSTBAG_SIM_INVARIANTS_H

#include <stdint.h>

struct message;
struct process;
struct wire;
struct world;

/* Checks the invariants after a step. After a crash, a stop or a reboot, it
 * also checks the integrity of the whole file. */
void check_step(struct world *w);
/* Checks a message that a relay passes to the transport. */
void check_attempt(
    struct world *w, struct process *p, struct message *m, uint64_t print);
/* Checks the result of postbag_find against the transaction's outcome. */
void check_found(struct world *w, int txn, int is_stored);
/* Runs the final checks, when no work is left. */
void check_rest(struct world *w);

/* ---- invariants checked while rows are read ---- */

void S1_no_row_that_nobody_put(
    struct world *w, int64_t seq, const struct message *m);
/* S1: a transaction stores all of its rows or none. S2: committed rows stay. */
void S1_S2_transactions(struct world *w);
void S9_attempts_and_delay(struct world *w, const struct message *m,
    int64_t attempts, char state, int due_is_of_boot, int64_t due_ms,
    const char *error);
void S10_dead_for_a_reason(struct world *w, const struct message *m, char state,
    int64_t attempts, const char *error);

/* ---- invariants checked for each packet ---- */

void S5_same_bytes(struct world *w, const struct message *m, uint64_t print);
void S6_repeated_for_a_reason(struct world *w, const struct message *m);
void S7_key_in_order(struct world *w, const struct message *m);
void S8_sent_by_the_owner(
    struct world *w, const struct process *p, const struct message *m);
/* Each connection attempt waits for a random part of a delay that doubles. So
 * it is very unlikely that more than twelve attempts fit into the first
 * delay. */
void S9_reconnects_back_off(struct world *w, struct wire *wire);
void S9_not_before_it_is_due(struct world *w, const struct message *m);

/* ---- invariants checked after each step ---- */

void S1_atomicity(struct world *w);
void S3_no_false_mark(struct world *w);
void S4_no_loss(struct world *w);
void S7_first_deliveries_ascend(struct world *w);
void S8_lease(struct world *w);
void S9_released_stays_released(struct world *w);
void S11_one_effect(struct world *w);
/* Checks that the disk was synced before a command was acknowledged. `before`
 * is the number of syncs before the command was delivered. */
void S11_synced_before_its_puback(
    struct world *w, int command, uint64_t before);
/* Checks that no older command of the same key waits when this one is
 * handled. */
void S7_command_in_order(struct world *w, int command, int64_t arrival);
void S12_bounds(struct world *w);
void S13_clocks_that_jump(struct world *w);
void S14_sqlite(struct world *w);
void S15_accounting(struct world *w);
/* Checks at the end that the consumer has every message that was not rightly
 * dropped, although the broker loses some (see backend.h). */
void R1_consumer_has_all(struct world *w);

/* ---- rules for a wrong ACL ---- */

/* Checks a message that has just become dead. With max_attempts and the held
 * limits unset, 0x87 kills a message only if the broker has accepted a later
 * one of its topic. */
void A1_not_dead_of_the_acl(
    struct world *w, const struct message *m, const char *error);
/* No message is dropped as dead_overflow before the broker accepts one. */
void A2_nothing_gives_way_in_vain(struct world *w);
/* These return the index of a message that must still be sent, or -1. A3
 * applies while the ACL is wrong and those options are unset. A4 applies once
 * the ACL is right. */
int A3_allowed_one_that_waits(const struct world *w);
int A4_denied_one_that_waits(const struct world *w);

#endif
