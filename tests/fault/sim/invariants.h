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
void check_attempt(struct world *w, struct process *p, struct message *m,
    uint64_t message_hash);
/* Checks the result of postbag_find against the transaction's outcome. */
void check_found(struct world *w, int txn, int is_stored);
/* Runs the final checks of an episode, once all messages are sent and all
 * commands are finished. */
void check_final(struct world *w);

/* ---- invariants checked while rows are read ---- */

void S1_no_row_that_nobody_put(
    struct world *w, int64_t seq, const struct message *m);
/* Checks that each transaction stored all of its rows or none (S1), and that
 * committed rows stay (S2). */
void S1_S2_transactions(struct world *w);
void S9_attempts_and_delay(struct world *w, const struct message *m,
    int64_t attempts, char state, int due_is_of_boot, int64_t due_ms,
    const char *error);
void S10_dead_for_a_reason(struct world *w, const struct message *m, char state,
    int64_t attempts, const char *error);

/* ---- invariants checked for each packet ---- */

void S5_same_bytes(
    struct world *w, const struct message *m, uint64_t message_hash);
void S6_repeated_for_a_reason(struct world *w, const struct message *m);
void S7_key_in_order(struct world *w, const struct message *m);
void S8_sent_by_the_owner(
    struct world *w, const struct process *p, const struct message *m);
/* Checks that a relay makes at most twelve failed connection attempts within
 * reconnect_base_ms. Before each attempt the relay waits for a random time,
 * whose upper limit doubles after each failure. So a correct relay is very
 * unlikely to make more attempts. */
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
/* Checks at the end that the back end has received every message that no rule or
 * operator dropped, although the broker loses some after their PUBACK. */
void R1_consumer_has_all(struct world *w);

/* ---- rules for a wrong ACL ---- */

/* Checks a message that has just become dead. The rule applies if max_attempts
 * and held_max_* are unset. A message may then die of "not authorized" only if
 * the broker has accepted a later message on the same topic. */
void A1_not_dead_of_the_acl(
    struct world *w, const struct message *m, const char *error);
/* Checks that the relay drops messages for lack of disk space (with the reason
 * dead_overflow) only after the broker has accepted at least one message. */
void A2_nothing_gives_way_in_vain(struct world *w);
/* Both functions return the index of a message that is still waiting, or -1. A3
 * is used while the ACL is wrong. It looks for a message on an allowed topic,
 * and only if max_attempts and held_max_* are unset. A4 is used after the ACL
 * is corrected. It looks for a message that the ACL had denied. */
int A3_allowed_one_that_waits(const struct world *w);
int A4_denied_one_that_waits(const struct world *w);

#endif
