/* SPDX-License-Identifier: MIT */
/* Computes the findings for the health message.  A finding is a warning or critical
 * condition that `postbag check` would report with its default thresholds.  This
 * code runs on the engine's thread. */
#ifndef POSTBAG_SRC_FINDINGS_H
#define POSTBAG_SRC_FINDINGS_H

#include "engine/inbound.h"
#include "engine/losses.h"

#define FINDING_INDEX(name, warning, critical) FINDING_##name,
enum { POSTBAG_FINDING_MAP(FINDING_INDEX) FINDING_KINDS };

/* FINDINGS_BYTES is enough for the longest output of postbag__findings_describe. */
#define FINDING_TEXT(name, ...) ",'" #name "':'CRITICAL'"
#define LOSS_TEXT(name) ",'" #name "':4294967295"
enum {
    FINDINGS_BYTES = 32 + sizeof(POSTBAG_FINDING_MAP(FINDING_TEXT)) +
                     sizeof(POSTBAG_PROBLEM_MAP(FINDING_TEXT)) +
                     sizeof(POSTBAG_LOSS_MAP(LOSS_TEXT))
};

/* All zeros means that there is no finding. */
struct findings {
    uint8_t grades[FINDING_KINDS + METER_PROBLEMS];
};

/* Grades finding `id` as OK, warning or critical, by comparing `value` with the
 * thresholds in POSTBAG_FINDING_MAP. */
void postbag__findings_set(struct findings *f, int id, int64_t value);
/* Grades each problem counter in *stats as OK, warning or critical.  Call
 * postbag__losses_stats first, to fill *stats. */
void postbag__findings_take_stats(
    struct findings *f, struct postbag_stats *stats, uint32_t now_s);
/* Reads the database, and grades the findings that depend on its contents.  Also
 * fills *status, which the caller must have zeroed.  Returns an error only if the
 * status could not be read. */
POSTBAG_CHECK int postbag__findings_read(struct findings *f,
    const struct inbound *in, const struct moment *now,
    struct postbag_status *status);
/* Writes the JSON members "problems" and "losses" to `out`, each with a leading
 * comma.  An empty member is left out.  Returns a pointer to the end of the text.
 * The text is not NUL-terminated. */
char *postbag__findings_describe(
    const struct findings *f, struct postbag_stats *stats, char *out);

/* Returns 1 if the database's path is in a folder that is known to be in RAM, such
 * as /run or /dev/shm.  The user then chose RAM on purpose, and gets no warning
 * about it. */
int postbag__findings_is_ram_chosen(const struct engine_context *ctx);

#endif
