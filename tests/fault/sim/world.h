/* SPDX-License-Identifier: MIT */
/*
 * The whole state of an episode of the simulation:
 *
 * - the clock, the disk and the broker;
 * - the processes, with their firmware and relays;
 * - the reference model of what should be stored (model.h);
 * - the last snapshot of the database (observer.h).
 *
 * There is one thread, and time passes only when the simulation advances it.
 */
#ifndef POSTBAG_SIM_WORLD_H
#define POSTBAG_SIM_WORLD_H

#include <stdio.h>

#include "acl.h"
#include "backend.h"
#include "broker.h"
#include "marks.h"
#include "model.h"
#include "observer.h"
#include "postbag/inbox.h"
#include "process.h"
#include "rng.h"

enum { PROCESSES = 3, LOCKS = 16, CONSUMERS = 3 };

/* The parameters that an episode draws from its seed. */
struct params {
    unsigned rates[FAULTS];
    unsigned steps;     /* the number of steps before the faults stop */
    unsigned processes; /* 1..3, each with a relay */
    unsigned keys, page_size, sector;
    /* The number of topics. With 0, each message has its own topic. */
    unsigned topics;
    /* command_rate is the percentage of steps that send a command. */
    unsigned max_commands, command_rate;
    /* Sets how often the clock makes a long jump. It normally advances by up to 50
     * ms at a time. With a chance of 1 in `leaps`, it advances by up to 5 s. */
    uint32_t leaps;
    int64_t most_messages;
    uint32_t batch; /* the most messages that one step puts */
    int has_plain_writers, is_full_writer, has_operator;
    uint32_t ttl_ms;
    /* Of 1000 messages, how many have a coalesce value, and how many are
     * urgent. */
    unsigned coalesces, urgent;
    int has_no_relay;       /* no relay runs until the faults have stopped */
    int disk_ignores_syncs; /* the disk ignores syncs */
    unsigned mqtt_version;  /* 5 is MQTT 5, and 4 is MQTT 3.1.1 */
    /* How many packets per 1000 the broker loses after it has acknowledged them. */
    unsigned loses;
    /* How many answers per 1000 ask for a pause. With 0, they lack `pause_ms`. */
    unsigned pauses;
    /* If set, the back end is faulty: it even confirms messages that it has not
     * received. */
    int consumer_confirms_missing;
    /* If set, the back end ignores a message whose predecessor it lacks. */
    int checks_order;
    /* In how many steps of 1000 the back end is restored from an old backup. The
     * operator then asks for a resend, unless omits_resend is set. */
    unsigned restores;
    int omits_resend;
    /* If set, the option single_connection is never switched on. */
    int has_two_connections;
    int has_all_denials; /* the broker may deny in any mode of acl.h */
    int starts_denied;   /* the ACL is wrong from the start */
    /* The free space that the port reports while it simulates a nearly full disk
     * (acl.is_disk_tight). With 0, the episode never simulates that. */
    int64_t tight_bytes;
    /* A function that corrupts the results just before the final check, or NULL. A
     * control uses it to prove that the check can fail. */
    void (*falsify)(struct world *w);
    /* If set, each command is answered with postbag_reply_text or by reply_dead. */
    int answers_all;
    /* Every fifth command crashes its handler in this many of 1000 attempts. */
    unsigned crashes;
    /* If set, keep_s passes at the end, and the log must then be purged. */
    int outlives_keep_s;
    /* Before how many of 1000 steps of a relay its firmware publishes a live value.
     * The broker hangs up on forbidden_values of 1000, also after the faults end. */
    unsigned values, forbidden_values;
    struct postbag_config config;
    /* The options of every consumer, unless struct_size is 0. */
    struct postbag_consumer_options consumer;
};

/* A lock file of the port. */
struct file_lock {
    char path[96];
    struct process *owner; /* NULL if no process holds the lock */
};

struct world {
    uint64_t seed;
    struct rng rng;
    struct params p;

    /* now_us is the simulated time, which never goes back. boot_us is its value
     * at the last boot. */
    int64_t now_us, boot_us;
    int64_t wall_offset_ms; /* the wall clock minus the simulated time */
    uint8_t boot;

    struct memdisk *disk;
    struct file_lock locks[LOCKS];
    struct process processes[PROCESSES];
    /* The process id that was assigned last. A process gets a new id each time it
     * starts. */
    unsigned next_number;
    struct process *running;
    /* How many calls from the simulation into a process's code are in progress. The
     * calls nest when one process preempts another. */
    int depth;
    /* Set if the power was cut while a process's code was running. The reboot
     * follows once that code has returned. */
    int is_cutting;
    /* Set while one process runs in the middle of another's call, that is, while it
     * preempts the other. */
    int is_nested;
    int64_t io_heals_us, disk_full_until_us;
    struct sqlite3 *other_program; /* another program's connection */
    int64_t other_program_until_us;

    struct broker broker;
    struct acl acl;
    struct backend backend;
    struct model model;
    struct observer seen, before;
    struct process admin_process; /* provides the port for admin connections */
    /* the process whose relay ran in this step, or NULL */
    struct process *stepped;
    struct process *owner; /* the process that holds the lease */
    /* The process id that `owner` had when it acquired the lease. If its id differs
     * now, it has restarted since then. */
    unsigned owner_number;
    /* Nonzero if one process preempted another in this step. Some checks of the
     * lease are then skipped. */
    int was_nested;
    /* The process that acquired the lease in this step while it preempted
     * another process, or NULL. S8_lease uses it to identify the new owner. */
    struct process *nested_owner;
    uint64_t resent_step; /* the step of the last request for a resend */
    /* Counts crashes, takeovers and other events that justify sending a message
     * again. A check compares it with its value at the message's last send. */
    uint64_t disruptions;
    int is_healed, needs_full_check;
    uint64_t sent_before_healed, waited_before_healed;

    /* How long messages on allowed topics waited while the ACL was wrong,
     * counted from the end of all other faults. The index is an enum
     * acl_denial_mode. */
    int64_t allowed_wait_s[ACL_DENIAL_MODES];

    uint64_t count[SIM_EVENTS];
    uint64_t steps;
    /* A hash of the trace, to check that two runs with the same seed are
     * identical. */
    uint64_t hash;
    int is_traced;
    char violation[400]; /* describes the first violated invariant, or is "" */
};

/* Adds one line to the trace. */
void trace_line(struct world *w, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Records that an invariant is violated. */
void violation(struct world *w, const char *rule, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Decides at random whether to inject the fault now. A caller that injects the
 * fault must count it with count_event(). */
int should_inject(struct world *w, enum sim_event fault);
void count_event(struct world *w, enum sim_event what);

/* Returns the simulated milliseconds since the last boot. */
static inline int64_t boot_ms(const struct world *w)
{
    return (w->now_us - w->boot_us) / 1000;
}

const char *world_db(struct world *w);
/* Reboots after a power cut has killed all processes. */
void world_cut(struct world *w);
/* Makes another program open a read or write transaction for a random time. */
void other_program_begin(struct world *w, enum sim_event fault);
/* Ends the other program's transaction if its time is up. */
void other_program_end(struct world *w);
/* Ends the other program's transaction at once. */
void other_program_leave(struct world *w);
/* Returns the simulated wall clock. SQLite reads it through the simulated
 * disk. */
int64_t world_wall_ms(void *ctx);

#endif
