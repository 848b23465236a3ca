/* SPDX-License-Identifier: MIT */
/* postbag_app_open_file and postbag_app_on.  They have their own source file, so
 * that only a program that calls them links the configuration reader and the
 * inbox. */
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "app.h"
#include "ini/check.h"
#include "ini/consumer.h"
#include "ini/new_database.h"
#include "ini/production.h"
#include "ini/reader.h"
#include "ini/transports.h"
#include "remote.h"
#include "run_dir.h"

struct app_file {
    unsigned char is_subscribed[SECTIONS_MOST];
    int has_actions;
    char run_dir[RUN_DIR_BYTES];
    struct config config; /* has no [forward] section, only [consumer] ones */
};

/* ---- reading ---- */

static int is_set(const struct app_settings *s, const struct option_row *o)
{
    const char *base = strcmp(o->section, "mqtt") == 0
                           ? (const char *)&s->mqtt
                           : (const char *)&s->engine;
    const void *field = base + o->offset;

    /* No public struct has this option, so a program cannot have set it. */
    if (strcmp(o->name, "inbound_client_id") == 0)
        return 0;
    return o->is_text ? *(const char *const *)field != NULL
                      : *(const uint32_t *)field != 0;
}

/* Reads the configuration file and checks it as `postbag relay --check` does.  All
 * options must come from the file, so this fails if the program has set one in
 * `s`. */
static int read_and_check(
    struct config *c, const char *path, const struct app_settings *s)
{
    const struct ini_reader reader = {
        .log = s->engine.log, .log_ctx = s->engine.log_ctx, .is_firmware = 1};
    int err = ini_read(c, path, &reader);

    c->mqtt.credentials = s->mqtt.credentials;
    c->mqtt.credentials_ctx = s->mqtt.credentials_ctx;
    if (err != POSTBAG_OK)
        return err;
    for (const struct option_row *o = option_rows;
         o < option_rows + OPTION_COUNT; o++)
        if (is_set(s, o))
            return config_report(c, POSTBAG_EINVAL,
                "%s: options come from this file alone, but the program sets "
                "%s: move it to [%s]",
                c->path, o->name, o->section);
    err = ini_check_options(c);
    if (err != POSTBAG_OK)
        return err;
    ini_warn_of_files(c);
    production_warn(c);
    return POSTBAG_OK;
}

/* ---- consumers ---- */

static int subscribe(
    struct app *a, int index, postbag_handler handler, void *ctx)
{
    const struct config *c = &a->file->config;
    const struct section *s = &c->sections[index];
    const struct consumer_keys *keys = &s->keys.consumer;
    int err = postbag_on(a->parts.engine, s->name, keys->filter, handler, ctx);

    if (err == POSTBAG_OK)
        err = ini_consumer_configure(a->parts.engine, s, keys->options);
    /* The engine has logged the cause. */
    if (err != POSTBAG_OK)
        return config_report(c, err, "%s:%d: cannot use [consumer %s]", c->path,
            s->line, s->name);
    a->file->is_subscribed[index] = 1;
    return POSTBAG_OK;
}

/* Returns the index of the section [consumer NAME], or reports that there is none. */
static int find_section(const struct config *c, const char *consumer)
{
    for (int i = 0; i < c->section_count; i++)
        if (strcmp(c->sections[i].name, consumer) == 0)
            return i;

    char names[400] = "none";
    size_t len = 0;
    for (int i = 0; i < c->section_count && len < sizeof(names); i++)
        len += (size_t)snprintf(names + len, sizeof(names) - len, "%s%s",
            i > 0 ? ", " : "", c->sections[i].name);
    return config_report(c, POSTBAG_ENOTFOUND,
        "%s: there is no [consumer %s]; the file's consumers: %s", c->path,
        consumer, names);
}

int postbag_app_on(struct postbag_app *app, const char *consumer,
    postbag_handler handler, void *ctx)
{
    struct app *a = (struct app *)app;

    if (a == NULL)
        return POSTBAG_EINVAL;
    if (a->file == NULL)
        return postbag__app_report(a, POSTBAG_ESTATE,
            "call postbag_app_on() in the setup function of "
            "postbag_app_open_file()");
    if (consumer == NULL)
        return postbag__app_report(
            a, POSTBAG_EINVAL, "the consumer has no name");
    int index = find_section(&a->file->config, consumer);
    return index < 0 ? index : subscribe(a, index, handler, ctx);
}

int postbag_app_on_action(struct postbag_app *app, const char *name,
    const struct postbag_action *action)
{
    struct app *a = (struct app *)app;

    if (a == NULL)
        return POSTBAG_EINVAL;
    if (a->file == NULL)
        return postbag__app_report(a, POSTBAG_ESTATE,
            "call postbag_app_on_action() in the setup function of "
            "postbag_app_open_file()");
    int err = find_section(&a->file->config, "commands");
    if (err >= 0)
        err = postbag_on_action(app->engine, name, action);
    a->file->has_actions |= err == POSTBAG_OK;
    return err;
}

static enum postbag_outcome reject_unknown(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    (void)ctx, (void)w;
    return postbag_reject(cmd, "unknown command");
}

/* Subscribes to the topics of each [consumer] section for which the firmware
 * has not called postbag_app_on.  Their commands are then stored without a
 * handler, and the firmware can pull them from the inbox.
 *
 * The exception is a firmware that has added consumers directly with
 * postbag_on.  Those consumers probably handle the same commands already, so a
 * subscription would store second copies that nobody pulls.  In that case, this
 * function only logs a warning for each unused section.
 *
 * In both cases, the sections for the server's requests and for actions get a
 * handler. */
static int subscribe_rest(struct app *a, const struct postbag_config *engine)
{
    const struct config *c = &a->file->config;
    size_t own = postbag_consumer_count(a->parts.engine);
    int err = POSTBAG_OK;

    for (int i = 0; i < c->section_count; i++)
        own -= a->file->is_subscribed[i];
    for (int i = 0; i < c->section_count && err == POSTBAG_OK; i++) {
        if (a->file->is_subscribed[i])
            continue;
        if (postbag__remote_is_section(&c->sections[i]))
            err = postbag__app_report(a,
                postbag__remote_subscribe(
                    &a->remote, a->parts.engine, engine, &c->sections[i]),
                "cannot use [consumer postbag]");
        else if (a->file->has_actions &&
                 strcmp(c->sections[i].name, "commands") == 0)
            err = subscribe(a, i, reject_unknown, NULL);
        else if (own == 0)
            err = subscribe(a, i, NULL, NULL);
        else
            (void)config_report(c, POSTBAG_OK,
                "%s:%d: warning: [consumer %s] is not used, because the "
                "program calls postbag_on(): use postbag_app_on(), or remove "
                "the section",
                c->path, c->sections[i].line, c->sections[i].name);
    }
    return err;
}

/* ---- opening ---- */

static int open_engine(
    struct app *a, struct app_settings *s, const struct config *c)
{
    /* Prepare a connection for commands only if there may be a consumer.  A
     * consumer comes from a [consumer] section or from the setup function. */
    int may_receive = c->section_count > 0 ||
                      (s->app.setup != NULL && c->mqtt.client_id != NULL);
    struct postbag_fault why = {0};

    if (ini_transports_new(&s->engine, c, may_receive, &why) != POSTBAG_OK)
        return config_report_fault(c, c->path, &why);
    if (s->engine.run_dir == NULL)
        s->engine.run_dir = postbag__run_dir_fallback(a->file->run_dir);
    postbag__choose_page_size(&s->engine);
    if (postbag_open(&a->parts.engine, &s->engine, &why) != POSTBAG_OK)
        return config_report_fault(c, c->engine.db_path, &why);
    /* Queue the replies that still wait in the inbox.  They may belong to a
     * consumer whose section has since been removed from the file. */
    return postbag_queue_kept_replies(a->parts.engine);
}

static int open_parts(struct app *a, struct app_settings *s, const char *path)
{
    struct config *c = &a->file->config;
    const struct postbag_config given = s->engine;
    int err = read_and_check(c, path, s);

    if (err != POSTBAG_OK)
        return err;
    /* Take all options from the file.  Keep only the caller's port and
     * callbacks. */
    s->engine = c->engine;
    s->engine.port = given.port;
    s->engine.log = given.log;
    s->engine.log_ctx = given.log_ctx;
    s->engine.on_pressure = given.on_pressure;
    s->engine.pressure_ctx = given.pressure_ctx;
    err = postbag__app_prepare(
        a, &s->engine, c->mqtt.client_id != NULL ? c->mqtt.client_id : "");
    if (err == POSTBAG_OK)
        err = open_engine(a, s, c);
    if (err != POSTBAG_OK)
        return err;

    err = postbag__app_set_up(a, s);
    /* Report a missing client_id if the setup function tried to add a consumer,
     * because a consumer needs that option.  We recognize such a try by either
     * result:
     * - The engine now has a consumer.
     * - The setup failed with ESTATE, which postbag_on returns if there is no
     *   connection for commands. */
    if (c->mqtt.client_id == NULL &&
        (postbag_consumer_count(a->parts.engine) > 0 || err == POSTBAG_ESTATE))
        return config_report(
            c, POSTBAG_EINVAL, "%s: " CONSUMER_NEEDS_CLIENT_ID, c->path);
    if (err != POSTBAG_OK)
        return err;
    /* The setup function may have changed the working directory. */
    s->engine.db_path = sqlite3_db_filename(a->parts.db, "main");
    return subscribe_rest(a, &s->engine);
}

/* Opens the engine, the database connection and the writer, as the configuration
 * file at `path` describes them.  The engine and the transports copy their
 * options, so the parsed file can be freed afterwards. */
static int open_with_file(
    struct app *a, struct app_settings *s, const char *path)
{
    if (path == NULL)
        return postbag__app_report(
            a, POSTBAG_EINVAL, "the configuration file has no path");
    a->file = calloc(1, sizeof(*a->file));
    if (a->file == NULL)
        return postbag__app_report(a, POSTBAG_ENOMEM, "out of memory");
    int err = open_parts(a, s, path);
    config_wipe(&a->file->config);
    free(a->file);
    a->file = NULL;
    return err;
}

int postbag_app_open_file(struct postbag_app **out, const char *path,
    const struct postbag_app_config *config)
{
    struct app_settings s = {0};

    if (out == NULL)
        return POSTBAG_EINVAL;
    *out = NULL;
    struct app *a = postbag__app_new();
    if (a == NULL)
        return POSTBAG_ENOMEM;
    int err = postbag__app_read_settings(a, &s, config);
    if (err == POSTBAG_OK)
        err = open_with_file(a, &s, path);
    return postbag__app_finish(out, a, err);
}
