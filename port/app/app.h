/* SPDX-License-Identifier: MIT */
/* The steps that postbag_app_open and postbag_app_open_file share, in the order in
 * which they run.  Each step logs the cause of a failure. */
#ifndef POSTBAG_PORT_APP_H
#define POSTBAG_PORT_APP_H

#include <sys/types.h>

#include "postbag/app.h"

struct app_file;
struct remote;

struct app {
    /* This member must be first, because the public functions cast a pointer to
     * it back to `struct app *`. */
    struct postbag_app parts;
    void (*log)(void *ctx, const struct postbag_log_line *line);
    void *log_ctx;
    int log_level; /* the most verbose level that is printed to stderr */
    char *device;
    pid_t process;
    /* The configuration file.  It is set only during postbag_app_open_file. */
    struct app_file *file;
    struct remote *remote; /* NULL unless the file enables requests */
};

/* The caller's settings with the defaults filled in. */
struct app_settings {
    struct postbag_app_config app;
    struct postbag_config engine;
    struct postbag_paho_config mqtt;
};

/* Logs the text if code is an error.  Returns code. */
int postbag__app_report(const struct app *a, int code, const char *text);

/* Returns NULL if there is no memory. */
struct app *postbag__app_new(void);

/* Copies `config` into `s`, which must be zeroed.  Uses the default log and the
 * Linux port unless `config` names its own. */
int postbag__app_read_settings(struct app *a, struct app_settings *s,
    const struct postbag_app_config *config);

/* Sets the log level and copies the device's name.  Call this before the engine is
 * opened. */
int postbag__app_prepare(
    struct app *a, const struct postbag_config *c, const char *device);

/* Opens the database connection and the writer, and calls the application's setup
 * function.  Call this after the engine is opened. */
int postbag__app_set_up(struct app *a, const struct app_settings *s);

/* Ends the opening: starts the engine and sets *out.  If `err` is an error or the
 * start fails, frees `a` instead and returns the error. */
int postbag__app_finish(struct postbag_app **out, struct app *a, int err);

#endif
