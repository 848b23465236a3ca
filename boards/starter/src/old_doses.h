/* SPDX-License-Identifier: MIT */
/* The starter of Postbag 0.12.0 kept its doses in the table `dose`.  Only a product that
 * has shipped with that starter needs this file.  A dose that had begun becomes
 * `unknown`, and a waiting one `expired`, so let the doses finish before the update. */
#ifndef FIRMWARE_OLD_DOSES_H
#define FIRMWARE_OLD_DOSES_H

#include <postbag/postbag.h>

/* Replaces each row by a message with its result, and runs none.  Returns 0 once the
 * table is empty.  Otherwise, as with a full outbox, call it again later. */
int old_doses_report(struct postbag_writer *w, const char *device);

#endif
