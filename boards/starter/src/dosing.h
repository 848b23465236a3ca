/* SPDX-License-Identifier: MIT */
/* An action that happens at most once: a dose of some litres. */
#ifndef FIRMWARE_DOSING_H
#define FIRMWARE_DOSING_H

#include <postbag/app.h>
#include <pthread.h>
#include <stdatomic.h>

struct dosing {
    struct postbag_app *app;
    int (*drive)(int litres, const atomic_int *must_stop); /* see hardware.h */
    /* Leave the other fields zero. */
    const char *result; /* of the order that this process has begun, or NULL */
    atomic_int must_stop;
    pthread_t thread;
    int has_thread;
};

/* Handles the command "dose", whose arguments are like {"litres":5}.  It only
 * stores an order. */
enum postbag_outcome dosing_handle(struct postbag_writer *w,
    const struct postbag_command *cmd, const char *arguments);

/* Stores and queues any results, and then runs the next order.  Returns 1 if it has
 * begun an order; call it again at once, to store that order's result. */
int dosing_step(struct dosing *d);

/* Starts a thread that calls dosing_step().  Returns 0 on success. */
int dosing_start(struct dosing *d);

/* Interrupts a running dose, and returns when the thread has ended. */
void dosing_stop(struct dosing *d);

#endif
