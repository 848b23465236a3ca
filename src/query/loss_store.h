/* SPDX-License-Identifier: MIT */
/* Stores the all-time count of each kind of loss that POSTBAG_LOSS_MAP lists.  The
 * counts are in the table outbox_meta, under the key losses/<dest>. */
#ifndef POSTBAG_SRC_LOSS_STORE_H
#define POSTBAG_SRC_LOSS_STORE_H

#include "base/meter.h"
#include "base/moment.h"
#include "db/db.h"
#include "query/finding_rules.h"

#define LOSS_INDEX(name) LOSS_##name,
enum { POSTBAG_LOSS_MAP(LOSS_INDEX) LOSS_TOTALS };

/* Maps each LOSS_* index to its value in enum postbag_problem_id. */
extern const uint8_t postbag__loss_ids[LOSS_TOTALS];

/*
 * Reads the stored count of each kind of loss, and the time of its latest
 * occurrence.  The times are in seconds since this boot.
 *
 * One count comes from outbox_lost instead: the messages dropped by a size limit.
 * The relay does not see these drops happen, because a trigger drops the messages
 * inside the transaction of the program that puts a new one.
 */
POSTBAG_CHECK int postbag__losses_read(struct db *db, const char *dest,
    const struct moment *now, struct postbag_problem out[LOSS_TOTALS]);
POSTBAG_CHECK int postbag__losses_write(struct db *db, const char *dest,
    const struct moment *now, const struct postbag_problem totals[LOSS_TOTALS]);

#endif
