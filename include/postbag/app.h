/* SPDX-License-Identifier: MIT */
/**
 * @file
 * The usual setup in one call: an engine with the Linux port and Paho, your
 * SQLite connection, and a writer on it.  It uses only the public API, and is
 * part of the library postbag_paho.
 */
#ifndef POSTBAG_APP_H
#define POSTBAG_APP_H

#include "postbag/paho.h"
#include "postbag/postbag.h"

#ifdef __cplusplus
extern "C" {
#endif

/** What postbag_app_open() has opened.  Use the parts, but do not close them. */
struct postbag_app {
    size_t struct_size; /**< set by Postbag */
    struct postbag *engine;
    /** Has the settings of docs/connection.md, with a busy timeout of 5 s. */
    struct sqlite3 *db;
    struct postbag_writer *writer;
};

/** Optional settings for postbag_app_open(); each may be NULL. */
struct postbag_app_config {
    size_t struct_size;
    /** The engine's options and callbacks.  Leave db_path and the transports
        unset.  Without a log callback, all but debug lines go to stderr. */
    const struct postbag_config *options;
    /** TLS, credentials and the other MQTT options.  Leave uri unset. */
    const struct postbag_paho_config *mqtt;
    /** Called before the engine starts: create your tables and call postbag_on()
        here.  Any result but POSTBAG_OK makes the open fail. */
    int (*setup)(void *ctx, struct postbag_app *app);
    void *setup_ctx;
};

/**
 * Open or create the database and start the engine.  The broker need not be
 * reachable.  The cause of a failure is logged.
 * @param out     release it with postbag_app_close(); NULL on failure
 * @param uri     of the broker, as for postbag_paho_new()
 * @param device  unique in your fleet.  Unless config says otherwise, it is the
 *                client ID, and the source is `/gateways/DEVICE`.  Commands use
 *                the client ID with `-commands` appended.
 * @param config  optional; copied
 * @return as postbag_open(); ESTATE, or the result of setup
 * @note Blocks like postbag_open().
 */
POSTBAG_API POSTBAG_CHECK int postbag_app_open(struct postbag_app **out,
    const char *db_path, const char *uri, const char *device,
    const struct postbag_app_config *config);

/**
 * Wait for the backlog, stop the engine and close everything.  Finalize your
 * statements first.  Undelivered messages stay queued for the next run.  The
 * cause of any result but POSTBAG_OK is logged.  Accepts NULL.
 * @param timeout_ms  longest wait for the backlog
 * @return as postbag_drain(); ESTATE (a transaction was not committed)
 * @note The thread that opened it.  Blocks up to a second longer for PUBACKs,
 *       and until a running handler returns.
 */
POSTBAG_API int postbag_app_close(struct postbag_app *app, uint32_t timeout_ms);

#ifdef __cplusplus
}
#endif
#endif
