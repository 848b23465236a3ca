/* SPDX-License-Identifier: MIT */
/*
 * A simulated process, which contains a relay and firmware that writes
 * messages. It can be started, stepped, paused as by SIGSTOP, shut down
 * cleanly, or killed at any point. It reaches the simulated world only through
 * its port.
 */
#ifndef POSTBAG_SIM_PROCESS_H
#define POSTBAG_SIM_PROCESS_H

#include <stdint.h>

#include "postbag/port.h"

struct world;
struct postbag;
struct postbag_writer;
struct sqlite3;

/* The state of the firmware's current transaction. */
struct firmware {
    int txn; /* the open transaction's index in model.txns, or -1 */
    int is_plain;
    /* The model's message count when the savepoint was set, or -1 without a
     * savepoint. A rollback to the savepoint undoes this transaction's later
     * messages. */
    int savepoint;
    /* The index of a transaction that may or may not have committed, or -1. The
     * firmware must check its outcome before it begins new work. */
    int retry;
    /* The index of the command that the open transaction handles, or -1. */
    int pulled;
    int64_t arrival;
};

struct process {
    struct world *world;
    int index;
    /* Its process id on the simulated disk. Each start gets a new one. */
    unsigned number;
    int is_alive;
    int is_dying; /* killed within a call that has not returned yet */
    /* When a paused process resumes; 0 if it is not paused. */
    int64_t resumes_us;
    int64_t starts_us; /* when a process that is not alive starts again */
    int64_t next_us;   /* when the relay must be stepped next */
    int64_t work_us;   /* when the handlers must run next */
    unsigned spins;
    /* The numbers of the last live value that was accepted, and that was sent. */
    uint64_t values_accepted, value_sent;
    /* The number of calls into this process that have not returned. A killed
     * process is freed only when this is 0. */
    int depth;

    struct postbag_port port;
    struct postbag *bag;
    struct postbag_wake *wake;
    struct sqlite3 *db;
    struct postbag_writer *writer;
    struct firmware firmware;
};

/* Fills p->port with the simulated clocks, locks and files of port.c. */
void port_init(struct process *p);
void port_changed(struct world *w, struct process *by);
void port_forget(struct process *p);
/* Returns 1 if p holds a lock file whose path ends with `end`. */
int port_has_lock(const struct process *p, const char *end);

/* Starts the process. If a disk fault makes the start fail, it is retried
 * later. */
void process_start(struct process *p);
void process_step(struct process *p);
void process_work(struct process *p);
/* Cuts the power, which kills all processes. If a call into a process is running,
 * the simulated reboot happens when that call returns. */
void process_cut_power(struct world *w);
/* Shuts the process down cleanly. */
void process_stop(struct process *p);
/* Kills the process as SIGKILL does, during a call into it or between calls. */
void process_kill(struct process *p, const char *where);
/* Frees a killed process if no call into it is still running, and then returns 1.
 * Use this after every call into a process. */
int process_reap(struct process *p);
/* Makes p the running process, and returns the previous one. */
struct process *process_enter(struct process *p);
void process_leave(struct world *w, struct process *before);

/* May preempt the running process and let another one take a step. */
void process_nest(struct world *w);

/* Performs one random action of the firmware. */
void firmware_step(struct process *p);
/* The command handler of the consumers "fast" and "slow". */
struct postbag_command;
int firmware_handles(struct process *p, const struct postbag_command *cmd,
    struct postbag_writer *w);
void firmware_forget(struct process *p);
/* Performs one random action of an operator, through the admin API. */
void operator_step(struct world *w);
void operator_requeue_all(struct world *w);
void operator_restore(struct world *w);

#endif
