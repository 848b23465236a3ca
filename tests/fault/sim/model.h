/* SPDX-License-Identifier: MIT */
/*
 * The model is the simulation's own record of what happened in an episode. The
 * invariants compare the database with this record.
 *
 * It has three arrays:
 * - the firmware's transactions, with their results;
 * - the messages, with the broker's answers to them;
 * - the commands, with their effects.
 */
#ifndef POSTBAG_SIM_MODEL_H
#define POSTBAG_SIM_MODEL_H

#include <stdint.h>

struct world;

enum { MODEL_TXNS = 2048, MODEL_MESSAGES = 2048, MODEL_COMMANDS = 128 };
enum { LANES = 4, MODEL_ATTEMPTS = 12 };

enum packet_form { FORM_SINGLE, FORM_BATCH, FORM_BUNDLE, FORMS };

enum outcome {
    OPEN,    /* the transaction has not ended */
    UNKNOWN, /* the result of COMMIT was lost, or was an I/O error */
    COMMITTED,
    GONE /* rolled back, or undone by a power cut */
};

struct txn {
    enum outcome outcome;
    int is_durable; /* synced, so that no power cut may undo it */
    /* Each transaction inserts a row into the table "story". This is set if that
     * row exists, which shows that the transaction has committed. */
    int has_story_row;
    uint8_t boot;   /* the boot in which it ended */
    uint64_t ended; /* the simulation step in which it ended */
    /* The index of its first message, and the number of its messages. Rolled-back
     * messages are included. */
    int first, count;
    int command; /* the command that it handles, or -1 */
    /* If Postbag itself has put a reply in it, that row's seq. See replies.h. */
    int64_t reply_seq;
};

struct message {
    uint8_t id[16];
    int txn;
    int is_rolled_back; /* the put failed, or was rolled back to a savepoint */
    /* A reply to a command. Unlike other messages, it may be put more than once,
     * with a new seq each time. */
    int is_reply;
    int is_result; /* The reply comes from postbag_reply_text. */
    int64_t seq;   /* 0 until its row has been read from the outbox */
    /* `key` and `coalesce` are 0 if the message has none. */
    int lane, key, coalesce;
    int64_t ttl_ms, put_us;
    uint8_t boot;
    /* The message was put through the C API, which records the time since boot. */
    int is_stamped;

    /* What the broker has seen of the message and done with it: */
    unsigned published, acked, refused;
    int64_t published_us; /* the time of the first arrival */
    /* The broker refuses every attempt, until the episode's faults end. */
    int is_refused_permanently;
    int is_poison;
    int is_denied; /* The ACL denied it when it last reached the broker. */
    /* Hashes of the last send, to check that a resend has the same content. */
    uint64_t hashes[FORMS];
    enum packet_form form; /* of the last send */
    /* Identify the connection and the packet in which the message was last sent. */
    uint64_t connection, packet;
    /* 1 for the first message that reached the broker, 2 for the second, and so on.
     * It is 0 until this message has arrived. Resends do not change it. */
    uint64_t arrival_rank;
    /* How many more attempts the broker will refuse. */
    unsigned refusals_left;
    int last_process;
    uint64_t last_disruption;
    /* Set if a resend is justified, for example by a disconnect or a crash. */
    int may_repeat;
    /* These counts show whether the relay had a reason to make the message dead.
     * `ends` counts the connections that ended while the message was in flight.
     * `deaths` counts the relay's crashes that may have lost the broker's answer to
     * the message. */
    unsigned ends, deaths;
    /* The number of the relay process that got the message's last PUBACK. If that
     * process crashes, `deaths` rises. */
    unsigned answered_to;
    /* The same, but 0 unless the broker has accepted the message's last send. */
    unsigned accepted_by;

    /* What the back end has received and reported: */
    int is_consumed;
    unsigned denials; /* receipts that reported it as missing */
    /* The number of packets so far when a receipt last confirmed it, or 0. */
    uint64_t confirmed_at;

    /* Whether it was dead, and what an operator did with it: */
    int is_discarded, was_released, was_dead, is_requeued;
    /* The number of the relay process that made the message dead because the
     * broker denied it by hanging up, or 0. See may_be_given_up in
     * invariants_acl.c. */
    unsigned given_up_by;
    unsigned attempts_base; /* refusals before it was requeued */

    /* The message's state when the simulation last read the database: */
    char state;    /* 'r'etry, 'b'ehind, 'd'ead, 's'uspect; 0: not held */
    char previous; /* `state` at the previous read */
    int64_t attempts, due_ms;
    int is_due_of_boot, was_held;
    /* The message is held without a retry time, because its topic is refused. */
    int is_parked;
    int is_stored; /* it was in the log at the last read */
    int is_purged; /* K1_kept_for_keep_s has seen it leave the log. */
};

struct command {
    int is_sent, is_acked; /* is_acked: the broker has received the PUBACK */
    unsigned deliveries;
    int key, consumer;
    int is_in_inbox, is_done, is_dead, was_dead;
    int64_t effects, arrival;
    int is_rejected; /* rejected by a handler */
    int is_discarded;
    /* For each attempt, from 1, whether the inbox has recorded it as a crash. */
    int has_crashed[MODEL_ATTEMPTS + 1];
    /* The attempt that the row last named as a second crash, or 0. */
    unsigned second_crash;
};

struct model {
    struct txn txns[MODEL_TXNS];
    int txn_count;
    struct message messages[MODEL_MESSAGES];
    int message_count;
    int32_t by_id[4 * MODEL_MESSAGES];
    int32_t by_seq[MODEL_MESSAGES + 1];
    struct command commands[MODEL_COMMANDS];
    int command_count;
    uint64_t first_deliveries;
    int settled; /* transactions below this one have ended */
};

/* Returns the number in a command's id, such as 7 for "c7". */
int number_of_command(const char *id);
int model_begin(struct world *w, int command);
/* Adds a message to the transaction `txn`. Returns NULL if the model is full. */
struct message *model_put(struct world *w, int txn, const uint8_t id[16]);
/* Records that the put of m failed. */
void model_roll_back(struct world *w, struct message *m);
void model_end(struct world *w, int txn, enum outcome outcome, int is_durable);
struct message *model_find(struct world *w, const uint8_t id[16]);
struct message *model_at(struct world *w, int64_t seq);
/* Returns the number in the message's topic, or -1 for a reply. */
int model_topic(const struct world *w, const struct message *m);
/* Returns 1 if m was committed and not rolled back to a savepoint. */
int model_is_committed(const struct world *w, const struct message *m);
/* Returns 1 if a rule or an operator may have dropped m by now. */
int model_may_drop(const struct world *w, const struct message *m);
int model_may_expire(const struct world *w, const struct message *m);
int model_may_be_replaced(const struct world *w, const struct message *m);

#endif
