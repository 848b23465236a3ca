/* SPDX-License-Identifier: MIT */
/* Copies a frame with all that it points to, so that it can wait in a queue. */
#ifndef POSTBAG_SRC_FRAME_COPY_H
#define POSTBAG_SRC_FRAME_COPY_H

#include "postbag/transport.h"

/* Returns the size of the `space` that postbag__frame_copy needs for this frame. */
size_t postbag__frame_bytes(const struct postbag_frame *f);
/* Copies *f to *to.  The data that *f points to is copied into `space`, which must
 * be aligned for a pointer.  Returns a pointer to an unused element after the
 * copied properties, where the caller may add one more property. */
struct postbag_property *postbag__frame_copy(
    struct postbag_frame *to, void *space, const struct postbag_frame *f);

#endif
