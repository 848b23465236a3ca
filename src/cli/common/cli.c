/* SPDX-License-Identifier: MIT */
/* See cli.h. */
#include "common/cli.h"

#include <errno.h>
#include <sys/stat.h>

#include "common/fstab.h"
#include "postbag/linux.h"
#include "postbag/stats.h"

static void warn(void *ctx, const struct postbag_log_line *line)
{
    (void)ctx;
    (void)cli_error(CLI_OK, "warning: %s", line->text);
}

struct postbag_admin_config cli_config(
    const struct args *args, unsigned writable)
{
    return (struct postbag_admin_config){
        .struct_size = sizeof(struct postbag_admin_config),
        .db_path = args->words[0],
        .port = postbag_linux_port(),
        .writable = writable,
        .busy_ms = (uint32_t)args->wait_ms,
        .page_bytes = (size_t)args->page_size,
        .auto_vacuum = (size_t)args->auto_vacuum,
        .single_process = (uint32_t)args->single_process,
        .sector_padding = (uint32_t)args->sector_padding,
        .log = warn,
    };
}

int cli_find(const struct args *args)
{
    const char *path = args->words[0];
    char point[PATH_MAX];
    struct stat s;

    if (stat(path, &s) == 0)
        return S_ISREG(s.st_mode)
                   ? CLI_OK
                   : cli_error(CLI_ERROR, "%s: is not a file", path);
    if (errno != ENOENT)
        return cli_errno(CLI_ERROR, path);
    if (fstab_is_unmounted(path, point))
        return cli_error(CLI_NOT_FOUND,
            "%s: No such file or directory; %s is not mounted", path, point);
    return cli_error(CLI_NOT_FOUND,
        "%s: No such file or directory; postbag init creates a database", path);
}

int cli_open(
    struct postbag_admin **out, const struct args *args, unsigned writable)
{
    const struct postbag_admin_config config = cli_config(args, writable);
    struct postbag_fault why = {0};
    int code = cli_find(args);

    *out = NULL;
    if (code != CLI_OK)
        return code;
    if (postbag_admin_open(out, &config, &why) != POSTBAG_OK)
        return cli_fail(config.db_path, &why);
    return CLI_OK;
}

int cli_finish(
    struct postbag_admin *a, int err, const char *what, const char *hint)
{
    int code = err == POSTBAG_OK
                   ? CLI_OK
                   : cli_undone(what, hint, postbag_admin_fault(a));

    postbag_admin_close(a);
    return code;
}

void cli_warn_of_consumer(struct postbag_admin *a, const char *name)
{
    if (name != NULL &&
        postbag_admin_consumer_known(a, name) == POSTBAG_ENOTFOUND)
        (void)cli_error(
            CLI_OK, "warning: %s: %s", name, postbag_admin_fault(a)->text);
}

int cli_parse_id(struct postbag_id *out, const char *text)
{
    if (postbag_id_parse(out, text) == POSTBAG_OK)
        return CLI_OK;
    return cli_error(CLI_USAGE,
        "\"%s\" is not an id: an id is a UUID, such as"
        " 0193e5a2-7c41-7b3e-9f10-5d2c8a6b4e07",
        text);
}

FILE *cli_open_private(const char *path, const char *mode)
{
    const struct postbag_port *port = postbag_linux_port();

    port->create_file(port->ctx, path);
    return fopen(path, mode);
}
