/* SPDX-License-Identifier: MIT */
/*
 * The reference model of an episode. Its arrays record the
 * firmware's transactions and their results, the messages that the broker
 * received and its answers, and the commands and their effects. The invariants
 * compare the database with it.
 */
#ifndef POSTBAG_SIM_MODEL_H
#define POSTBAG_SIM_MODEL_H

#include <stdint.h>

struct world;

enum { MODEL_TXNS = 2048, MODEL_MESSAGES = 2048, MODEL_COMMANDS = 128 };
enum { LANES = 4 };

enum outcome {
    OPEN,    /* the transaction has not ended */
    UNKNOWN, /* the result of COMMIT was lost, or was an I/O error */
    COMMITTED,
    GONE /* rolled back, or undone by a power cut */
};

struct txn {
    enum outcome outcome;
    int is_durable;    /* synced, so that no power cut may undo it */
    int has_story_row; /* the database has its row in the table "story" */
    uint8_t boot;      /* the boot in which it ended */
    uint64_t ended;    /* the simulation step in which it ended */
    /* The index of its first message, and the number of its messages. Rolled-back
     * messages are included. */
    int first, count;
    int command; /* the command that it handles, or -1 */
};

struct message {
    uint8_t id[16];
    int txn;
    int is_rolled_back; /* the put failed, or was rolled back to a savepoint */
    int is_reply;       /* a reply to a command; it may be put more than once */
    int64_t seq;        /* 0 until its row has been read from the outbox */
    int lane, key, coalesce; /* 0 means no key, or no coalesce value */
    int64_t ttl_ms, put_us;
    uint8_t boot;
    int is_stamped; /* put through the API, with a time since boot */

    /* What the broker has seen of the message and done with it: */
    unsigned published, acked, refused;
    int is_refused_permanently; /* refused permanently */
    int is_poison;
    int is_denied; /* The ACL denied it when it last reached the broker. */
    /* Hashes of the message: [0] as sent alone, and [1] as sent in a batch. */
    uint64_t hashes[2];
    /* The numbers of the connection and the packet that last carried it. */
    uint64_t connection, packet;
    /* Its position in the order of first arrivals at the broker, or 0 before
     * that. */
    uint64_t arrival_rank;
    unsigned refusals_left; /* how often the broker will refuse it */
    int last_process;
    uint64_t last_disruption;
    /* Something has happened that allows the relay to send it again. */
    int may_repeat;
    /* `ends` counts the connections that ended while the message was in flight.
     * `deaths` counts the crashes in which the relay may have forgotten the
     * broker's answer to the message. */
    unsigned ends, deaths;
    unsigned answered_to; /* the process that received its last PUBACK */

    /* What the back end has received and reported: */
    int is_consumed;
    unsigned denials; /* receipts that reported it as missing */

    /* Whether it was dead, and what an operator did with it: */
    int is_discarded, was_released, was_dead, is_requeued;
    unsigned attempts_base; /* refusals before it was requeued */

    /* The message's state when the simulation last read the database: */
    char state;    /* 'r'etry, 'b'ehind, 'd'ead, 's'uspect; 0: not held */
    char previous; /* `state` at the previous read */
    int64_t attempts, due_ms;
    int is_due_of_boot, was_held;
    /* It is held without a retry time, until the broker accepts its topic. */
    int is_parked;
    int is_stored; /* it was in the log at the last read */
};

struct command {
    int is_sent, is_acked; /* is_acked: the broker has received the PUBACK */
    unsigned deliveries;
    int key, consumer;
    int is_in_inbox, is_done, is_dead, was_dead;
    int64_t effects, arrival;
    int is_rejected; /* rejected by a handler */
    int is_discarded;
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
/* Returns NULL if the model is full. */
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
