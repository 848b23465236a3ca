/* SPDX-License-Identifier: MIT */
/* The rules of [forward NAME] sections that go beyond single values.  Functions
 * return an exit code, and name the file and line of a mistake. */
#ifndef POSTBAG_CLI_FORWARD_CHECK_H
#define POSTBAG_CLI_FORWARD_CHECK_H

#include "config/config.h"

/* All of them, without connecting. */
int forwards_check(const struct config *c);
/* After that: warn of rules that work differently in a mosquitto bridge. */
void forwards_advise(const struct config *c);

/* At the remote broker: for the way in, or to learn that retained values may be
 * lost.  1 or 0. */
int forwards_keep_session(const struct config *c);

/* Create the transport of one. */
int forward_transport(const struct config *c, const struct section *s,
    const char *client_id, struct postbag_transport **out);

#endif
