/* SPDX-License-Identifier: MIT */
/*
 * See config_check.h.  The library is the judge of its options, so the engine
 * is really opened, on a port that has no storage: postbag_open checks the
 * options first, and stops when it asks whether the database can live there.
 */
#include "config/config_check.h"

#include <string.h>
#include <unistd.h>

#include "common/cli.h"
#include "config/databases.h"
#include "config/no_proxy.h"
#include "postbag/linux.h"

static int no_storage(void *ctx, const char *path)
{
    (void)ctx;
    (void)path;
    return POSTBAG_ESTORAGE;
}

static int check_options(const struct config *c)
{
    struct postbag_port port = *postbag_linux_port();
    struct postbag_config engine = c->engine;
    struct postbag_fault why = {0};
    struct postbag *p = NULL;
    int err;

    port.storage_check = no_storage;
    engine.port = &port;
    no_proxy_apply(c->mqtt.uri);
    err = postbag_paho_new(&engine.transport, &c->mqtt, &why);
    if (err == POSTBAG_OK)
        err = postbag_open(&p, &engine, &why);
    postbag_close(p);
    return err == POSTBAG_ESTORAGE ? CLI_OK : config_fail(c, c->path, &why);
}

/* The relay waits for such a file, so it is no error. */
static void warn_of_files(const struct config *c)
{
    const char *const files[][2] = {
        {"password_file", c->mqtt.password_file},
        {"ca_file", c->mqtt.ca_file},
        {"ca_path", c->mqtt.ca_path},
        {"cert_file", c->mqtt.cert_file},
        {"key_file", c->mqtt.key_file},
        {"psk_file", c->mqtt.psk_file},
    };

    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++)
        if (files[i][1] != NULL && strstr(files[i][1], "%n") == NULL &&
            access(files[i][1], R_OK) != 0)
            (void)cli_complain(CLI_OK,
                "%s: warning: %s: %s is missing or cannot be read", c->path,
                files[i][0], files[i][1]);
}

int config_check(const struct config *c)
{
    static struct config one;
    int is_pattern = strchr(c->engine.db_path, '*') != NULL;
    int code = databases_check(c);

    if (code == CLI_OK)
        code = config_for(c, is_pattern ? "x" : "", &one);
    if (code == CLI_OK)
        code = check_options(&one);
    config_wipe(&one);
    if (code != CLI_OK)
        return code;
    if (!is_pattern && access(c->engine.db_path, F_OK) != 0)
        (void)cli_complain(CLI_OK,
            "%s: warning: db: %s is missing; the relay would create it",
            c->path, c->engine.db_path);
    warn_of_files(c);
    return CLI_OK;
}
