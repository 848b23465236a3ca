/* SPDX-License-Identifier: MIT */
/*
 * The outbound direction of the engine.  It drives the connection that publishes.
 * It passes that connection's state changes and send results to the sender and to
 * the code for health messages.  It runs on the engine's thread.
 */
#ifndef POSTBAG_SRC_OUTBOUND_H
#define POSTBAG_SRC_OUTBOUND_H

#include "engine/connection.h"
#include "engine/device_name.h"
#include "engine/health.h"
#include "engine/live_values.h"
#include "engine/state_file.h"

struct outbound {
    const struct engine_context *ctx;
    struct connection *connection;
    struct sender *sender;
    struct health health;
    struct live_values values;
    struct device_name name;
    struct result_queue results;
    struct settled result; /* the last result taken from `results` */
    /* Set if recording `result` in the database has failed and must be retried. */
    int is_result_pending;
    /* Set if the last link state that we reported to the sender is "up". */
    int is_up;
    /* Set if the broker refused our last login. */
    int is_login_refused;
};

/* *o must be all zeros.  Call postbag__outbound_close even if this fails. */
POSTBAG_CHECK int postbag__outbound_open(struct outbound *o,
    const struct engine_context *ctx, struct connection *connection,
    struct sender *sender);
void postbag__outbound_close(struct outbound *o);

/* Starts to connect.  Call it after the lease was acquired. */
void postbag__outbound_start(struct outbound *o, int64_t now_us);
/* Disconnects, and records the remaining send results.  Pass 0 for allows_will if
 * this or another relay will go on serving the destination.  The broker then does
 * not publish the MQTT will, which says "offline". */
POSTBAG_CHECK int postbag__outbound_stop(
    struct outbound *o, int64_t now_us, int allows_will);
/* Records the results of sends, checks the timeouts, and calls
 * postbag__link_step. */
POSTBAG_CHECK int postbag__outbound_poll(struct outbound *o, int64_t now_us);
/* Sends the health message and the question for the time if they are due, and then
 * queued messages. */
POSTBAG_CHECK int postbag__outbound_send(
    struct outbound *o, int64_t now_us, const char *stall_reason);
/* Returns when the next step is due.  Set is_draining during a stop, when nothing
 * more will be sent. */
int64_t postbag__outbound_deadline(
    const struct outbound *o, int64_t now_us, int is_draining);
/* Updates the metrics about sending, and the outbound fields of *facts. */
void postbag__outbound_report(
    struct outbound *o, int64_t now_us, struct state_facts *facts);

#endif
