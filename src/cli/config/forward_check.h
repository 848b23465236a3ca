/* SPDX-License-Identifier: MIT */
/* Checks the [forward NAME] sections for mistakes that involve more than one
 * option.  The checking functions return an exit code, and print the file and line
 * of a mistake. */
#ifndef POSTBAG_CLI_FORWARD_CHECK_H
#define POSTBAG_CLI_FORWARD_CHECK_H

#include "config/config.h"

/* Check all [forward] sections, without connecting. */
int forwards_check(const struct config *c);
/* Warn of forwarding rules that behave differently here than in a mosquitto
 * bridge.  Call this after forwards_check has passed. */
void forwards_advise(const struct config *c);

/* Whether forwarding needs a persistent session at the remote broker.  There are
 * two reasons to need one:
 * - A rule forwards messages from that broker.
 * - The option `retain` is on, and the remote client_id is set.  The relay then
 *   takes a lost session as a sign that the broker may also have lost its retained
 *   values. */
int forwards_keep_session(const struct config *c);

/* Create the MQTT transport to the local broker of the [forward] section `s`. */
int forward_transport(const struct config *c, const struct section *s,
    const char *client_id, struct postbag_transport **out);

#endif
