/* SPDX-License-Identifier: MIT */
/* Carries out the steps of an action on a worker.  actions/actions.h decides which step
 * is next. */
#ifndef POSTBAG_SRC_ACTION_STEP_H
#define POSTBAG_SRC_ACTION_STEP_H

#include "inbox/actions/actions.h"
#include "inbox/handler_txn.h"

/* Hands a command to its action, in place of a call of the handler. */
int postbag__action_step_claim(struct handling *h, const struct action *a,
    const struct inbox_row *row, const struct inbox_now *at);

/* Takes an action's next step.  Call it in an open transaction, which it ends. */
int postbag__action_step(
    struct handling *h, const struct action *a, int *did_out);

#endif
