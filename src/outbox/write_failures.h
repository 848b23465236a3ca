/* SPDX-License-Identifier: MIT */
/* Turns failures of the application's transactions into the problems
 * transactions_damaged and transactions_locked.  The engine's own writes do not
 * reveal these failures: it uses other tables, and an idle engine does not write.
 *
 * Any thread may note a result, and `s` is NULL for a writer without an engine. */
#ifndef POSTBAG_SRC_WRITE_FAILURES_H
#define POSTBAG_SRC_WRITE_FAILURES_H

#include "base/shared.h"

/* Notes the result of a begin.  Each connection has its own *since_s, which starts
 * as 0, because one may fail while the others succeed. */
void postbag__failures_note_begin(
    struct shared *s, atomic_uint *since_s, int err);
void postbag__failures_note_damage(struct shared *s);
void postbag__failures_note_commit(struct shared *s);
/* Ends the problems whose last failure is old.  The engine calls it in each step. */
void postbag__failures_expire(struct shared *s, int64_t now_us);

#endif
