/* SPDX-License-Identifier: MIT */
/*
 * A simulated port (Postbag's interface to the operating system). The test
 * advances its clocks and can make its functions fail. Its random numbers come
 * from a seed. Locks and files use the Linux port, so two lock owners exclude
 * each other as two processes would. Use it from one thread only.
 */
#ifndef POSTBAG_TEST_SIM_PORT_H
#define POSTBAG_TEST_SIM_PORT_H

#include "postbag/port.h"

/* The port functions that a test can make fail. These values index the arrays
 * `calls` and `fails` of struct sim_port. */
enum sim_call {
    SIM_BOOT_ID,
    SIM_RANDOM,
    SIM_UUID,
    SIM_WAKE_NEW,
    SIM_WAKE_WATCH,
    SIM_WAKE,
    SIM_GATE_NEW,
    SIM_GATE_ENTER,
    SIM_LOCK_FILE,
    SIM_REPLACE_FILE,
    SIM_STORAGE_CHECK,
    SIM_READ_FILE,
    SIM_RESERVE_PAGES,
    SIM_ROOM,
    SIM_MACHINE_ID,
    SIM_FILE_ID,
    SIM_CALLS
};

struct sim_port {
    struct postbag_port port; /* pass this to the code under test */
    int64_t wall_ms, mono_us;
    uint8_t boot;    /* the value of each byte of the boot id */
    uint8_t machine; /* each byte of the machine id, or 0 for no machine id */
    uint64_t file;   /* the id reported for every file; 0 means the real id */
    uint64_t seed;   /* the state of the random number generator */
    /* The value of every random byte, or -1 to generate them from the seed. */
    int random_byte;
    int fails[SIM_CALLS];      /* the error to return, or 0 to succeed */
    unsigned calls[SIM_CALLS]; /* call counts, including failed calls */
    /* An optional callback for each call. It returns the error to inject, or 0. */
    int (*decide)(void *ctx, enum sim_call call);
    void *decide_ctx;
    int open_gates; /* how many of the port's gates (locks) are held */
    struct postbag_room room; /* by default, 1 GiB free on a 2 GiB disk */
    int is_copy_on_write;     /* whether the file system is copy-on-write */
    /* A callback that the next gate_enter runs, once. It simulates what other
     * threads do while the caller waits for that lock. */
    void (*at_gate)(void *ctx);
    void *at_gate_ctx;
    char watched[160]; /* path of the last wake_watch */
    unsigned is_woken; /* set by wake(), and cleared by the test */
};

/* Initialises the port. Its clocks read 2027-01-15, one minute after boot. */
void sim_port_init(struct sim_port *s);
/* Advances both the wall clock and the monotonic clock. */
void sim_pass_ms(struct sim_port *s, int64_t ms);

#endif
