/* SPDX-License-Identifier: MIT */
/* What the command registers beyond the calls of postbag/inbox.h. */
#ifndef POSTBAG_SRC_ENGINE_REGISTRATION_H
#define POSTBAG_SRC_ENGINE_REGISTRATION_H

#include "postbag/postbag.h"

/* Declares that the consumer's slow part runs a program (inbox/interruptions.h).  After a
 * failed run, `was_stopped` gets the consumer's ctx, and says whether a stop was the
 * cause. */
void postbag__on_program(
    struct postbag *p, const char *consumer, int (*was_stopped)(void *ctx));

#endif
