/* SPDX-License-Identifier: MIT */
/* The fixture for the TLS tests: a rig whose broker has certificates. */
#ifndef POSTBAG_TEST_TLS_RIG_H
#define POSTBAG_TEST_TLS_RIG_H

#include "paho_rig.h"

/* Creates a test fixture with mosquitto and a client that trusts ca.pem.  Stores
   the fixture in *state. */
struct rig *tls_mosquitto(void **state, const struct broker_options *o);
/* Like tls_mosquitto, but with the scripted broker.  NULL ends the list of
   settings. */
struct rig *tls_fake(void **state, const char *const settings[]);

/* Returns the path of a file in the broker's folder.  The result stays valid
   during the next seven calls. */
const char *tls_file(const struct rig *rig, const char *name);
/* Sets the rig's uri to ssl:// with this host and the broker's port. */
void tls_host(struct rig *rig, const char *host);

/* Connects, and asserts that the attempt fails with a text that contains all
   the given strings.  NULL ends the list. */
void tls_refused(struct rig *rig, ...) __attribute__((sentinel));
/* Connects, publishes one message and disconnects.  All of it must succeed. */
void tls_up_again(struct rig *rig);

#endif
