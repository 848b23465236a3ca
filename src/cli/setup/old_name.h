/* SPDX-License-Identifier: MIT */
/* Finds out whether a new name would strand messages.  Their topics have the old name,
 * and the server confirms a message only to the gateway that its topic names. */
#ifndef POSTBAG_CLI_SETUP_OLD_NAME_H
#define POSTBAG_CLI_SETUP_OLD_NAME_H

#include "setup/plan.h"

/* Fails, and prints what to do, if the server may lack messages of the plan's database
 * under another name than the plan's.  Returns an exit code. */
int old_name_check(const struct plan *p);

#endif
