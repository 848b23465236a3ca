/* SPDX-License-Identifier: MIT */
/* Turns a program's output into the reply to its command.  Output that is too long is
 * cut, and the reply then has the header `truncated`. */
#ifndef POSTBAG_CLI_OUTPUT_H
#define POSTBAG_CLI_OUTPUT_H

#include "postbag/inbox.h"

/* Where replies go.  This decides how large they may be. */
struct output_route {
    const struct postbag *engine;
    char dest[65];
    int is_raw; /* the option `envelope` is raw */
};

void output_route_init(struct output_route *route, const struct postbag *engine,
    const struct postbag_config *c);

/* Replies as postbag_reply_or_keep does, with at most `most_bytes` of the payload of
 * `whole`, and with less if that could not be stored or sent.  *is_cut_out says whether
 * anything was left out.  Returns OK if the command asks for no reply. */
POSTBAG_CHECK int output_reply(const struct output_route *route,
    struct postbag_writer *w, const struct postbag_command *cmd,
    const struct postbag_message *whole, size_t most_bytes, int *is_cut_out);

#endif
