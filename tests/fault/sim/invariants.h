/* SPDX-License-Identifier: MIT */
/*
 * The checks for the simulation's invariants. Each invariant has a function of the
 * same name, such as S4_no_loss.
 *
 * The sections below group the functions by when they run: while a row is read,
 * when a packet is sent, or after each step. Some run at the end of the episode.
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
/* Checks that postbag_find has correctly reported whether the transaction `txn` was
 * stored. */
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
void S10_dead_for_a_reason(struct world *w, struct message *m, char state,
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
/* Checks that a held message is not sent while it is dead, before its retry is due, or
 * while an older held message of its key still lacks its PUBACK. */
void S9_not_before_it_is_due(
    struct world *w, const struct process *p, const struct message *m);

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
/* Checks that the back end, as it first stores m, has no later message of m's key. */
void R3_key_is_stored_in_order(struct world *w, const struct message *m);

/* ---- keep_s and crashing handlers ---- */

/* Checks that a delivered message stays in the log for keep_s. */
void K1_kept_for_keep_s(struct world *w);
/* Checks that a handler is not called after two recorded crashes in a row, unless
 * max_attempts is set or the consumer has a slow part. */
void C1_no_third_crash(struct world *w, int command, unsigned attempt);
/* Notes whether the command's row records a crash. Checks that crashes end a
 * command before its last attempt only in the case above. */
void C1_dead_of_two_crashes(
    struct world *w, int command, unsigned attempts, const char *error);

/* ---- rules for a wrong ACL ---- */

/* Checks that a wrong ACL has not killed the message `m`, which has just become
 * dead. A message may die of "not authorized" only if the broker has accepted a
 * later message on the same topic. This rule applies only if max_attempts and
 * held_max_* are unset. */
void A1_not_dead_of_the_acl(
    struct world *w, struct message *m, const char *error);
/* Checks that the relay drops messages for lack of disk space (with the reason
 * dead_overflow) only after the broker has accepted at least one message. Dead
 * letters are exempt. */
void A2_nothing_gives_way_in_vain(struct world *w);
/*
 * Both functions look for a message that should have been delivered but still
 * waits. They return its index, or -1 if there is none.
 *
 * - A3 runs while the ACL is wrong, and looks at the allowed topics. It applies
 *   only if max_attempts and held_max_* are unset.
 * - A4 runs after the ACL is corrected, and looks at the messages that the ACL had
 *   denied.
 */
int A3_allowed_one_that_waits(const struct world *w);
int A4_denied_one_that_waits(const struct world *w);

#endif
