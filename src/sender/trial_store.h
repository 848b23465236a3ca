/* SPDX-License-Identifier: MIT */
/* SQL of the marks: which message may be what ends the process. */
#ifndef POSTBAG_SRC_TRIAL_STORE_H
#define POSTBAG_SRC_TRIAL_STORE_H

#include "outbox/held_store.h"
#include "outbox/lane.h"
#include "sender/trial.h"

struct trial_store {
    struct db *db;
    const char *dest; /* borrowed */
};

/* Open the marks after an end that was not orderly.  lanes: as loaded. */
POSTBAG_CHECK int postbag__trial_store_load(struct trial_store *s,
    const struct lane lanes[TRIAL_HELD], struct trial *t);
/* Deaths of a held row, 0 if it is gone; or an error. */
POSTBAG_CHECK int postbag__trial_store_deaths(
    struct trial_store *s, int64_t seq);

/* In a fenced transaction of the caller. */

/* Write what is owed.  later: when a suspect may be tried again. */
POSTBAG_CHECK int postbag__trial_store_save(
    struct trial_store *s, const struct trial *t, const struct due *later);
/* An orderly end: forget the marks, but for suspects, and lower each lane's
 * sent_hi to what was sent. */
POSTBAG_CHECK int postbag__trial_store_end(
    struct trial_store *s, const struct lane lanes[TRIAL_HELD]);

#endif
