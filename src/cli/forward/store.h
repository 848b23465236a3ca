/* SPDX-License-Identifier: MIT */
/* A forward's connection to the database.  Any thread may use it.  Functions
 * return POSTBAG_OK or an error, which `why` describes. */
#ifndef POSTBAG_CLI_FORWARD_STORE_H
#define POSTBAG_CLI_FORWARD_STORE_H

#include <pthread.h>

#include "forward/convert.h"

struct forward_store {
    struct converter converter; /* its db is owned here */
    struct postbag_writer *writer;
    pthread_mutex_t lock;
    char *refused_topic; /* of the last message that has to wait */
    int may_repeat;      /* nothing new has arrived on this connection */
};

/* Fill `why`, and return the code. */
int forward_fail(struct postbag_fault *why, int code, const char *text);

/* Fill the converter's keys and engine first.  Close it also after an error. */
int forward_store_open(
    struct forward_store *s, struct postbag *engine, struct postbag_fault *why);
void forward_store_close(struct forward_store *s);

/* Queue the message, with an fsync.  A duplicate is queued too: it cannot be
 * told for certain from a reading that did not change. */
int forward_store_put(struct forward_store *s, const struct postbag_frame *f,
    int *is_duplicate_out, struct postbag_fault *why);

/* Does this error of a put mean that the message can never be stored? */
int forward_store_is_permanent(int err);

/* Call before each connection.  Fails while a put would fail again. */
int forward_store_prepare(struct forward_store *s, struct postbag_fault *why);

/* MQTT cannot list a session's subscriptions, so the database records the
 * filter.  *out is NULL if there is no record; free it with sqlite3_free. */
int forward_store_load_filter(struct forward_store *s, const char *client_id,
    char **out, struct postbag_fault *why);
int forward_store_save_filter(struct forward_store *s, const char *client_id,
    const char *filter, struct postbag_fault *why);

#endif
