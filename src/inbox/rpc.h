/* SPDX-License-Identifier: MIT */
/*
 * Recognizes topics that end in a request number.  A server chooses a new number
 * when it sends the same request again, so two such topics can belong to one
 * request.  The forms are:
 * - `.../request/7`, `.../req/7` and `.../rpc/7` (ThingsBoard and the like)
 * - `.../?$rid=7` (Azure IoT Hub)
 *
 * No other number counts as a request number, because it may be an address, as in
 * `valve/7`.
 */
#ifndef POSTBAG_SRC_RPC_H
#define POSTBAG_SRC_RPC_H

#include "base/arena.h"

/* Do both topics end in a request number, and differ in nothing else? */
int postbag__rpc_is_same_call(const char *a, const char *b);
/* Returns `.../rpc/response/7` for the topic `.../rpc/request/7`, and NULL for a
 * topic of another form.  The arena `out` is reset, and then holds the result.  If
 * memory runs out, returns NULL and sets out->err. */
const char *postbag__rpc_response_topic(struct arena *out, const char *topic);

#endif
