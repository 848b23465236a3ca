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

/* 1 if a rule takes messages from the remote broker, else 0. */
int forwards_have_way_in(const struct config *c);

/* Create the transport of one. */
int forward_transport(const struct config *c, const struct section *s,
    const char *client_id, struct postbag_transport **out);

#endif
