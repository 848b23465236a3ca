/* SPDX-License-Identifier: MIT */
/* The action "dose", whose arguments are like {"litres":5}. */
#ifndef FIRMWARE_DOSING_H
#define FIRMWARE_DOSING_H

#include <postbag/postbag.h>
#include <stdatomic.h>

struct dosing {
    int (*drive)(int litres, const atomic_int *must_stop); /* see hardware.h */
    atomic_int must_stop; /* ends a running dose, and refuses new ones */
};

/* Postbag calls this at most once for each command, on a thread of its own and outside
 * any transaction.  `ctx` is a struct dosing. */
enum postbag_outcome dosing_run(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w);

#endif
