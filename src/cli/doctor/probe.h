/* SPDX-License-Identifier: MIT */
/* Tests the broker and the back end over new connections.  The connections use the
 * relay's client ids, so the relay must not be running.
 *
 * The test leaves no trace in the user's data.  It keeps the broker's session,
 * acknowledges no command and publishes no retained message.  It publishes only
 * messages that a back end does not store: the health state "offline", receipt
 * requests, and an empty answer to such a request. */
#ifndef POSTBAG_CLI_DOCTOR_PROBE_H
#define POSTBAG_CLI_DOCTOR_PROBE_H

#include "doctor/steps.h"

struct login {
    /* link.mqtt_version is 0 if the login failed. */
    struct postbag_link link;
    int64_t own_start_s; /* our certificate's notBefore, or 0 */
    char error[280];
    /* A warning about the network path, or NULL. */
    const char *path_warning;
    /* A warning about the broker's certificate, or NULL. */
    const char *certificate_warning;
};

/* Connects to the first server as the relay would, and disconnects. */
void probe_login(const struct config *c, struct login *out);

/* Runs the end-to-end steps that apply to the configuration, and records their
 * results in `s`.  It stops at the first failure. */
void probe_steps(struct steps *s, const struct login *login);

#endif
