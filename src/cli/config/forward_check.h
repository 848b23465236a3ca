/* SPDX-License-Identifier: MIT */
/* The rules of [forward NAME] sections that go beyond single values.  Functions
 * return an exit code, and name the file and line of a mistake. */
#ifndef POSTBAG_CLI_FORWARD_CHECK_H
#define POSTBAG_CLI_FORWARD_CHECK_H

#include "config/config.h"

/* Check all [forward] sections, without connecting. */
int forwards_check(const struct config *c);
/* After forwards_check: warn of rules that work differently in a mosquitto
 * bridge. */
void forwards_advise(const struct config *c);

/* Whether forwarding needs a persistent session at the remote broker.  It does
 * for incoming rules, and to learn that retained values may be lost. */
int forwards_keep_session(const struct config *c);

/* Create the transport of one section. */
int forward_transport(const struct config *c, const struct section *s,
    const char *client_id, struct postbag_transport **out);

#endif
