/* SPDX-License-Identifier: MIT */
/* Exchanges public structs with callers that were built for another version. */
#ifndef POSTBAG_SRC_ABI_H
#define POSTBAG_SRC_ABI_H

#include <stddef.h>

#include "postbag/port.h"
#include "postbag/postbag.h"

/*
 * Copies a caller's struct `from` into our version of it, `to`, which has `size`
 * bytes.  The first member of both is struct_size.  Members that the caller's
 * version lacks become zero.
 *
 * Returns OK or EVERSION.  EVERSION means that struct_size is not set, or that the
 * caller has set a member that our version does not know.
 */
POSTBAG_CHECK int postbag__adopt(void *to, size_t size, const void *from);
/* Copies as much of a result as fits into the caller's struct_size.  Returns
 * EVERSION if struct_size is not set, or is larger than `size`. */
POSTBAG_CHECK int postbag__hand_out(void *to, const void *from, size_t size);
/* Like postbag__hand_out, but accepts any struct_size.  Bytes beyond `size` stay
 * unchanged. */
void postbag__hand_back(void *to, const void *from, size_t size);

/* Is true if the port provides this optional member.  The struct of an older port
 * may be too short to contain the member. */
#define POSTBAG__PORT_HAS(p, member) \
    POSTBAG__HAS(struct postbag_port, p, member)
/* Like POSTBAG__PORT_HAS, for a transport's table of functions. */
#define POSTBAG__TRANSPORT_HAS(ops, member) \
    POSTBAG__HAS(struct postbag_transport_ops, ops, member)
#define POSTBAG__HAS(type, p, member) \
    ((p)->struct_size >= offsetof(type, member) + sizeof((p)->member) && \
        (p)->member != NULL)

#endif
