/* SPDX-License-Identifier: MIT */
/*
 * The final check of a trial: a relay must deliver every message, and the
 * database must be consistent. No faults are injected here. A failed check is
 * recorded in t->wrong.
 */
#ifndef POSTBAG_TORTURE_ENDING_H
#define POSTBAG_TORTURE_ENDING_H

#include "torture.h"

void final_check(struct torture *t);

#endif
