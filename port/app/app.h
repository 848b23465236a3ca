/* SPDX-License-Identifier: MIT */
/* The steps that postbag_app_open and postbag_app_open_file share, in their
 * order.  Each logs the cause of a failure. */
#ifndef POSTBAG_PORT_APP_H
#define POSTBAG_PORT_APP_H

#include <sys/types.h>

#include "postbag/app.h"

struct app_file;

struct app {
    struct postbag_app parts; /* first: the caller holds a pointer to it */
    void (*log)(void *ctx, const struct postbag_log_line *line);
    void *log_ctx;
    int log_level;      /* of the default log */
    char *reply_topics; /* borrowed by the writer */
    char *device;
    pid_t process;
    struct app_file *file; /* while postbag_app_open_file calls setup */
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

/* Copy config into the zeroed s, and choose the log and the port. */
int postbag__app_read_settings(struct app *a, struct app_settings *s,
    const struct postbag_app_config *config);

/* Before the engine is opened: set the log's level and copy the name. */
int postbag__app_prepare(
    struct app *a, const struct postbag_config *c, const char *device);

/* After it: open the connection and the writer, and call the setup function. */
int postbag__app_set_up(struct app *a, const struct app_settings *s);

/* Start the engine and set *out.  If that fails or err is an error, release a. */
int postbag__app_finish(struct postbag_app **out, struct app *a, int err);

#endif
