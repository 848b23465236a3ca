/* SPDX-License-Identifier: MIT */
/**
 * @file
 * The usual setup in one call.  The call opens an engine with the Linux port and
 * Paho, a SQLite connection for you, and a writer on that connection.  The settings
 * come from your program or from a configuration file.  These functions are in the
 * library postbag_paho.
 */
#ifndef POSTBAG_APP_H
#define POSTBAG_APP_H

#include "postbag/inbox.h"
#include "postbag/paho.h"
#include "postbag/postbag.h"

#ifdef __cplusplus
extern "C" {
#endif

/** The objects that postbag_app_open() has opened.  Use them, but do not close
    them yourself. */
struct postbag_app {
    size_t struct_size; /**< set by Postbag */
    struct postbag *engine;
    /** Your connection.  It has the settings that docs/connection.md describes,
        and a busy timeout of 5 s.  It runs its own checkpoints during the setup
        function, and then leaves them to the engine. */
    struct sqlite3 *db;
    /** Threads may share this writer and `db`, from postbag_begin() to
        postbag_end().  The second thread waits in postbag_begin(), for up to 10 s.
        While threads share them, these things are forbidden:
        - Using `writer` or `db` outside such a transaction, even to read.  Plain SQL
          would join another thread's transaction, and be rolled back with it.  A
          thread that polls with postbag_pressure() or postbag_inbox_next() needs
          its own connection and writer.
        - Running BEGIN, COMMIT or ROLLBACK as plain SQL.  The other threads would
          not notice that the transaction has ended.
        - Ending a transaction that you have not begun.  postbag_end(),
          postbag_commit() and postbag_rollback() would end that of another thread.
        - Leaving a statement unfinished after postbag_end().

        If your own lock keeps the threads apart, the first three are allowed.  But
        postbag_begin() still waits for a transaction that another thread has left
        open.  To add to that one, skip the begin while sqlite3_get_autocommit()
        returns 0.

        A command handler uses the writer that it is given, never this one.  It runs
        with the write lock, so never begin while you hold something that a handler
        waits for.  If both need a mutex, see postbag_consumer_options::try_lock. */
    struct postbag_writer *writer;
    /** The device's name, for use in topics.  It is the `device` argument of
        postbag_app_open(), or the client_id in the configuration file, or "" if
        the file has none.  Valid until postbag_app_close(). */
    const char *device;
};

/** Optional settings for opening; each may be NULL. */
struct postbag_app_config {
    size_t struct_size;
    /** The engine's options and callbacks.  Leave db_path and the transports
        unset.  Without a log callback, log lines go to stderr, except those of
        the debug level, which need option log_attempts. */
    const struct postbag_config *options;
    /** TLS, credentials and the other MQTT options.  Leave uri unset. */
    const struct postbag_paho_config *mqtt;
    /** Called before the engine starts: create your tables and call postbag_on()
        or postbag_app_on() here.  Any result but POSTBAG_OK makes the open
        fail. */
    int (*setup)(void *ctx, struct postbag_app *app);
    void *setup_ctx;
};

/**
 * Open or create the database and start the engine.  The broker need not be
 * reachable.  The cause of a failure is logged.
 * @param out     release it with postbag_app_close(); NULL on failure
 * @param uri     the broker's URI, as for postbag_paho_new()
 * @param device  a name that is unique in your fleet.  By default, it is the MQTT
 *                client ID, and the messages' `source` is `/gateways/DEVICE`.
 *                The connection that receives commands has the same client ID
 *                with `-commands` appended.
 * @param config  optional; copied
 * @return as postbag_open(); also ESTATE, or the error that your setup function
 *         returned
 * @note Blocks like postbag_open().
 */
POSTBAG_API POSTBAG_CHECK int postbag_app_open(struct postbag_app **out,
    const char *db_path, const char *uri, const char *device,
    const struct postbag_app_config *config);

/**
 * Like postbag_app_open(), but reads the settings from a configuration file in the
 * format of `postbag relay` (docs/configuration.md).  It logs the same errors and
 * warnings as `postbag relay --check`.  The file must not have a `[forward]`
 * section, a consumer with `exec` or `max_attempts`, or a `*` in the key `db`.
 *
 * After a chdir(), a relative `db` and `run_dir` stay where they were.  A file of
 * `[mqtt]` is looked for in the new directory and then in the original one, except
 * inside a `pkcs11:` URI.
 *
 * Your setup function decides what happens to each `[consumer NAME]` section:
 * - If the setup function calls postbag_app_on() for a section, the given
 *   handler gets the commands.
 * - A section without such a call collects its commands until you pull them.
 * - But if the setup function calls postbag_on() or postbag_on_slow(), all
 *   sections without a postbag_app_on() call are ignored.  They would otherwise
 *   collect copies of commands that nobody handles.
 * - Postbag itself handles the section `[consumer postbag]` that `postbag setup
 *   --remote` writes, on a thread of its own.
 *
 * @param out     release it with postbag_app_close(); NULL on failure
 * @param config  optional; copied.  In config->options and config->mqtt, set only
 *                callbacks and the port.  Setting an option there is an error,
 *                because all options come from the file.
 * @return as postbag_app_open(); ENOTFOUND or EIO (the file cannot be read)
 * @note Any thread.  Blocks like postbag_open().
 */
POSTBAG_API POSTBAG_CHECK int postbag_app_open_file(struct postbag_app **out,
    const char *path, const struct postbag_app_config *config);

/**
 * Subscribe a consumer as postbag_on() does, with the filter and options of the
 * configuration file's section `[consumer NAME]`.  The cause of a failure is
 * logged.
 * @param consumer  the section's NAME
 * @param handler   NULL if you pull the commands with postbag_inbox_next()
 * @param ctx       borrowed until postbag_app_close()
 * @return as postbag_on(); ENOTFOUND (the file has no such section)
 * @note Only in the setup function of postbag_app_open_file(), else ESTATE.
 *       Does not block.
 */
POSTBAG_API POSTBAG_CHECK int postbag_app_on(struct postbag_app *app,
    const char *consumer, postbag_handler handler, void *ctx);

/**
 * Add an action as postbag_on_action() does, to the section `[consumer commands]`.
 * If that gets no handler, its other commands are rejected.
 * @return as postbag_on_action(), or ENOTFOUND if the file lacks that section
 * @note Only in the setup function of postbag_app_open_file(), else ESTATE.
 */
POSTBAG_API POSTBAG_CHECK int postbag_app_on_action(struct postbag_app *app,
    const char *name, const struct postbag_action *action);

/**
 * Wait for the backlog, stop the engine and close everything.  First stop your
 * threads that write, close your own writers, and finalize your statements.
 * Undelivered messages stay queued for the next run.  The cause of any result but
 * POSTBAG_OK is logged.  Accepts NULL.
 * @param timeout_ms  longest wait for the backlog
 * @return as postbag_drain(); ESTATE (a transaction was not committed)
 * @note Call it on the thread that opened `app`.  After timeout_ms, it may wait
 *       up to another second for PUBACKs and live values, and 5 s for the write
 *       lock.  It also waits until running handlers and actions return.  Commands
 *       can still begin while it waits for the backlog.
 */
POSTBAG_API int postbag_app_close(struct postbag_app *app, uint32_t timeout_ms);

#ifdef __cplusplus
}
#endif
#endif
