/* SPDX-License-Identifier: MIT */
/* The fixture for the tests of port/paho: a broker, a transport and a
   recorder. */
#ifndef POSTBAG_TEST_PAHO_RIG_H
#define POSTBAG_TEST_PAHO_RIG_H

#include "broker.h"
#include "postbag/paho.h"
#include "recorder.h"

struct rig {
    struct broker *broker;
    struct postbag_transport *transport;
    unsigned is_connected;
    struct postbag_paho_config config;
    struct postbag_connect connect;
    struct recorder r;
};

/* Creates a rig that owns the broker.  The first rig_connect creates the
   transport from `config`, which the test may change until then. */
struct rig *rig_new(struct broker *b);
void rig_free(struct rig *rig);
/* Creates a rig with a scripted broker.  NULL ends the list of settings. */
struct rig *rig_fake(const char *const settings[]);
/* Creates a rig with mosquitto and stores it in *state. */
struct rig *rig_mosquitto(void **state, const struct broker_options *o);

/* With Paho 1.3.16 a transport that has tried to connect keeps Paho's threads
   and two descriptors.  This keeps one until the program exits, so that a count
   taken before a test includes them. */
void rig_start_paho(void);

/* cmocka fixtures.  Setup creates a rig with a default scripted broker.
   Teardown frees any kind of rig. */
int rig_set_up(void **state);
int rig_tear_down(void **state);
/* Replaces the rig in *state with a new one whose broker has this setting. */
struct rig *rig_again(void **state, const char *setting);

/* Increments the generation and starts to connect with rig->connect. */
void rig_connect(struct rig *rig);
/* Like rig_connect, but these wait for the `up` or the `lost` event. */
void rig_up(struct rig *rig);
void rig_lost(struct rig *rig);
void rig_disconnect(struct rig *rig, unsigned abort);

/* Publish a short payload. */
int rig_send(struct rig *rig, const char *payload, uint32_t token);
/* Publishes, and asserts that the message settles once with err and reason. */
void rig_settle(
    struct rig *rig, const char *payload, uint32_t token, int err, int reason);

#endif
