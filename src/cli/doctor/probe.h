/* SPDX-License-Identifier: MIT */
/*
 * Tests the broker and the back end over connections of our own.  They use the
 * relay's client ids, so no relay may be running.
 *
 * The test leaves no trace in the user's data.  It keeps the session,
 * acknowledges no command and retains nothing.  It publishes only what a back
 * end does not store: the health state "offline", and a question for a receipt.
 */
#ifndef POSTBAG_CLI_DOCTOR_PROBE_H
#define POSTBAG_CLI_DOCTOR_PROBE_H

#include "doctor/steps.h"

struct login {
    struct postbag_link link; /* mqtt_version 0: there was no connection */
    char error[280];
    const char *path_warning; /* NULL: none */
};

/* Connects to the first server as the relay would, and disconnects. */
void probe_login(const struct config *c, struct login *out);

/* Sets the steps that the configuration uses, up to the first that fails.  A
 * missing back end fails only if needs_back_end is set; else it is a warning. */
void probe_steps(
    struct steps *s, const struct login *login, int needs_back_end);

#endif
