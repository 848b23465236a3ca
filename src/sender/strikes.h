/* SPDX-License-Identifier: MIT */
/*
 * Pauses bundles that keep failing.  This module does no I/O.
 *
 * Each failure is a *strike*, but bundles that were under way together count once.
 * The third strike in a row begins a pause of a minute, and each further one doubles it.
 * So a bad link pauses bundles for about as long as it has been bad, and a forbidden
 * topic costs one try in about four hours.
 */
#ifndef POSTBAG_SRC_SENDER_STRIKES_H
#define POSTBAG_SRC_SENDER_STRIKES_H

#include <stdint.h>

/* All zeros means that bundles work.  A *mark* is any number that rises with each send. */
struct strikes {
    uint32_t count;
    int64_t counted;   /* a failure up to this mark is no new strike */
    int64_t resume_us; /* the end of the pause */
};

struct strike {
    int64_t mark;   /* of the bundle that has failed */
    int64_t newest; /* the mark of the last send */
    int is_certain; /* another try would fail too, so the pause begins at once */
};

/* Returns 1 if this failure begins the first pause since a success. */
int postbag__strikes_add(
    struct strikes *s, struct strike failure, int64_t now_us);

static inline void strikes_clear(struct strikes *s)
{
    *s = (struct strikes){0};
}

static inline int strikes_allow(const struct strikes *s, int64_t now_us)
{
    return now_us >= s->resume_us;
}

#endif
