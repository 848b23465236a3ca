/* SPDX-License-Identifier: MIT */
/* Internal access to the public handle. */
#ifndef POSTBAG_SRC_POSTBAG_H
#define POSTBAG_SRC_POSTBAG_H

#include "base/shared.h"

/* The state that an engine shares with writers.  Returns NULL for NULL. */
struct shared *postbag__engine_shared(struct postbag *p);

#endif
