/* SPDX-License-Identifier: MIT */
/*
 * Checks a configuration without opening its database.
 *
 * The library's options are validated by postbag_open, which then checks the
 * storage and opens the database.  To stop it early, this code passes a port
 * (struct postbag_port) whose storage check always fails.  So the result
 * POSTBAG_ESTORAGE means that the options are valid.
 */
#include "ini/check.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "ini/transports.h"
#include "postbag/linux.h"
#include "remote.h"
#include "text.h"

static int no_storage(void *ctx, const char *path)
{
    (void)ctx;
    (void)path;
    return POSTBAG_ESTORAGE;
}

/* Returns 1 if the engine accepts the options, and otherwise 0 with *why set. */
static int try_engine(const struct config *c, struct postbag_config engine,
    struct postbag_fault *why)
{
    struct postbag_port port = *postbag_linux_port();
    struct postbag *p = NULL;

    port.storage_check = no_storage;
    engine.port = &port;
    int err = ini_transports_new(
        &engine, c, config_count(c, SECTION_CONSUMER) > 0, why);
    if (err == POSTBAG_OK)
        err = postbag_open(&p, &engine, why);
    postbag_close(p);
    return err == POSTBAG_ESTORAGE;
}

static int try_consumer(const struct config *c,
    const struct consumer_keys *keys, struct postbag_fault *why)
{
    struct postbag_consumer_options options = keys->options;
    struct postbag_config engine = c->engine;

    options.struct_size = sizeof(options);
    if (options.max_attempts != 0 && keys->exec == NULL) {
        (void)snprintf(why->text, sizeof(why->text),
            "max_attempts needs exec: pullers count their own attempts");
        why->code = POSTBAG_EINVAL;
        return 0;
    }
    /* A consumer's version rules say what to do if a command's version skips
     * ahead, repeats or goes back.  Only the engine can validate them.  So copy
     * them into the engine's options of the same names, and let try_engine
     * check those. */
    engine.version_gap = keys->versions.gap;
    engine.version_repeat = keys->versions.repeat;
    engine.version_back = keys->versions.back;
    return postbag_consumer_options_check(&options, why) == POSTBAG_OK &&
           try_engine(c, engine, why);
}

int ini_check_session(const struct config *c)
{
    for (int i = 0; i < c->section_count && c->engine.clean_session; i++) {
        const struct section *s = &c->sections[i];

        if (s->type == SECTION_FORWARD || postbag__remote_is_section(s))
            return config_report(c, POSTBAG_EINVAL,
                "%s:%d: [%s %s] cannot be combined with clean_session", c->path,
                s->line, s->type == SECTION_FORWARD ? "forward" : "consumer",
                s->name);
    }
    return POSTBAG_OK;
}

int ini_check_options(const struct config *c)
{
    struct postbag_fault why = {0};

    if (!try_engine(c, c->engine, &why))
        return config_report_fault(c, c->path, &why);
    for (int i = 0; i < c->section_count; i++) {
        const struct section *s = &c->sections[i];

        if (s->type == SECTION_CONSUMER &&
            !try_consumer(c, &s->keys.consumer, &why))
            return config_report(c, POSTBAG_EINVAL, "%s:%d: [consumer %s]: %s",
                c->path, s->line, s->name, why.text);
    }
    return ini_check_session(c);
}

/* Returns the path of the PIN file that a pkcs11: URI names, stored in `path`.
 * Returns NULL if the URI names no file, or if the path is percent-encoded. */
static const char *pin_file(const char *key_file, char path[PATH_MAX])
{
    static const char attribute[] = "pin-source=";
    const char *at =
        text_is_pkcs11(key_file) ? strstr(key_file, attribute) : NULL;

    if (at == NULL)
        return NULL;
    at += strlen(attribute);
    at += text_prefix(at, strlen(at), "file:");
    (void)snprintf(path, PATH_MAX, "%.*s", (int)strcspn(at, ";?&"), at);
    return strchr(path, '%') == NULL ? path : NULL;
}

/* Warns of each unusable file that these MQTT options name.  A missing file is not
 * an error, because the relay waits for it to appear. */
static void warn_of_files(
    const struct config *c, const struct postbag_paho_config *mqtt)
{
    char pin_path[PATH_MAX];
    const struct {
        const char *option, *path;
        enum { PEM, SECRET, FOLDER } kind;
    } files[] = {
        {"password_file", mqtt->password_file, SECRET},
        {"ca_file", mqtt->ca_file, PEM},
        {"ca_path", mqtt->ca_path, FOLDER},
        {"cert_file", mqtt->cert_file, PEM},
        /* Skip a pkcs11: URI.  It is no path, and a warning could show its PIN. */
        {"key_file", text_is_pkcs11(mqtt->key_file) ? NULL : mqtt->key_file,
            PEM},
        {"key_file: pin-source", pin_file(mqtt->key_file, pin_path), SECRET},
        {"psk_file", mqtt->psk_file, SECRET},
    };

    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        const char *option = files[i].option;
        const char *path = files[i].path;
        struct postbag_fault why;

        if (path == NULL || strstr(path, "%n") != NULL)
            continue;
        if (access(path, R_OK) != 0)
            (void)config_report(c, POSTBAG_OK,
                "%s: warning: %s: %s is missing or cannot be read", c->path,
                option, path);
        else if (files[i].kind != FOLDER &&
                 postbag_paho_check_file(
                     option, path, files[i].kind == SECRET, &why) != POSTBAG_OK)
            (void)config_report(
                c, POSTBAG_OK, "%s: warning: %s", c->path, why.text);
    }
}

void ini_warn_of_files(const struct config *c)
{
    const char *db = c->engine.db_path;

    if (strchr(db, '*') == NULL && access(db, F_OK) != 0)
        (void)config_report(c, POSTBAG_OK,
            "%s: warning: db: %s is missing; the relay would create it",
            c->path, db);
    warn_of_files(c, &c->mqtt);
    for (int i = 0; i < c->section_count; i++)
        if (c->sections[i].type == SECTION_FORWARD)
            warn_of_files(c, &c->sections[i].keys.forward.mqtt);
}
