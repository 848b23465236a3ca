/* SPDX-License-Identifier: MIT */
/* The "rig" is the fixture for the tests of port/paho.  It has a broker, a
   transport, and a recorder of the transport's events. */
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

/* Creates a rig (a test fixture) that owns the broker `b`.  The first
   rig_connect creates the transport from rig->config, which the test may change
   until then. */
struct rig *rig_new(struct broker *b);
void rig_free(struct rig *rig);
/* Creates a rig with a scripted broker.  NULL ends the list of settings. */
struct rig *rig_fake(const char *const settings[]);
/* Creates a rig with mosquitto and stores it in *state. */
struct rig *rig_mosquitto(void **state, const struct broker_options *o);

/* Call this before counting threads or descriptors in a leak test. Paho 1.3.16
   keeps its threads and two descriptors while any transport exists that has tried
   to connect. This function connects a transport and keeps it until the program
   exits. So Paho's threads and descriptors are in every count, and do not look
   like a leak. */
void rig_start_paho(void);

/* cmocka fixtures.  Setup creates a rig with a default scripted broker.
   Teardown frees any kind of rig. */
int rig_set_up(void **state);
int rig_tear_down(void **state);
/* Replaces the rig in *state with a new one whose broker has this setting. */
struct rig *rig_again(void **state, const char *setting);

/* Increments rig->connect.generation, which numbers the connection attempts. Then
   starts an attempt with the parameters in rig->connect. */
void rig_connect(struct rig *rig);
/* Both functions start a connection attempt. rig_up then waits for the transport's
   `up` event, and rig_lost waits for its `lost` event. */
void rig_up(struct rig *rig);
void rig_lost(struct rig *rig);
void rig_disconnect(struct rig *rig, unsigned abort);

/* Publishes a short payload. */
int rig_send(struct rig *rig, const char *payload, uint32_t token);
/* Publishes a message.  Asserts that the transport reports its result exactly
   once, with the error `err` and the MQTT reason code `reason`. */
void rig_settle(
    struct rig *rig, const char *payload, uint32_t token, int err, int reason);

#endif
