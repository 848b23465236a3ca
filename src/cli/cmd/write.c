/* SPDX-License-Identifier: MIT */
/* Commands that change the database: init, migrate, dead requeue, dead
 * discard, purge. */
#include <stdio.h>

#include "common/cli.h"
#include "common/ids.h"
#include "common/progress.h"
#include "postbag/admin.h"
#include "postbag/stats.h"

static int set_profile(const struct args *args)
{
    struct postbag_admin *a;
    int code = cli_open(&a, args, 1);

    if (code != CLI_OK)
        return code;
    if (postbag_admin_set_profile(a, args->dest, args->profile) != POSTBAG_OK)
        code = cli_undone(
            "no profile set", "the same again sets it", postbag_admin_fault(a));
    postbag_admin_close(a);
    return code;
}

int cli_init(const struct args *args)
{
    const struct postbag_admin_config config = cli_config(args, 1);
    struct postbag_fault why = {0};

    if (args->dest != NULL && args->profile == NULL)
        return cli_complain(CLI_USAGE,
            "--dest says whose --profile it is; postbag dest add adds one");
    if (postbag_admin_init(&config, (uint32_t)args->max_payload, &why) !=
        POSTBAG_OK)
        return cli_fail(config.db_path, &why);
    if (args->prepare != 0 &&
        postbag_prepare(&config, args->prepare, 0, &why) != POSTBAG_OK)
        return cli_complain(why.code == POSTBAG_EBUSY ? CLI_LOCKED : CLI_ERROR,
            "%s: %s", config.db_path, why.text);
    return args->profile == NULL ? CLI_OK : set_profile(args);
}

static int tell_schema(const struct args *args, const char *done)
{
    struct postbag_schema s = {.struct_size = sizeof(s)};
    struct postbag_admin *a;
    int code = cli_open(&a, args, 0);

    if (code != CLI_OK)
        return code;
    if (postbag_admin_schema(a, &s) == POSTBAG_OK)
        (void)printf("schema %lld: %s\n", (long long)s.version, done);
    else
        code = cli_fail(args->words[0], postbag_admin_fault(a));
    postbag_admin_close(a);
    if (s.filled < s.version)
        (void)puts(
            "the backfill has not ended: a relay of that version does it");
    if (s.oldest < s.version)
        (void)printf("programs of schema %lld can use it, until --contract\n",
            (long long)s.oldest);
    return code;
}

static int contract(
    const struct args *args, const struct postbag_admin_config *config)
{
    struct postbag_fault why = {0};

    if (postbag_admin_contract(config, &why) == POSTBAG_OK)
        return tell_schema(args, "closed to versions before this program's");
    if (why.code == POSTBAG_EBUSY)
        return cli_complain(
            CLI_LOCKED, "%s: %s: stop it first", config->db_path, why.text);
    return cli_fail(config->db_path, &why);
}

int cli_migrate(const struct args *args)
{
    const struct postbag_admin_config config = cli_config(args, 0);
    struct postbag_fault why = {0};
    struct postbag_admin *a;
    int code = cli_find(args);
    int found;

    if (code != CLI_OK)
        return code;
    if (args->contract)
        return contract(args, &config);
    found = postbag_admin_open(&a, &config, &why);
    postbag_admin_close(a);
    if ((found == POSTBAG_ESCHEMA ? postbag_admin_init(&config, 0, &why)
                                  : found) != POSTBAG_OK)
        return cli_fail(config.db_path, &why);
    return tell_schema(
        args, found == POSTBAG_OK ? "nothing to do" : "migrated");
}

/* ---- repair ------------------------------------------------------------ */

int cli_dead_requeue(const struct args *args)
{
    int choices = (args->id != NULL) + (args->seq != 0) + (args->all != 0);
    struct postbag_admin *a;
    struct postbag_id id;
    int64_t count = 0;
    int code;

    if (choices != 1)
        return cli_complain(CLI_USAGE, "say which: --id ID, --seq N or --all");
    if (args->id != NULL && ids_read(&id, args->id) != CLI_OK)
        return CLI_USAGE;
    code = cli_open(&a, args, 1);
    if (code != CLI_OK)
        return code;
    if (postbag_admin_requeue(a, args->dest, args->seq,
            args->id == NULL ? NULL : &id, &count) == POSTBAG_OK)
        (void)printf("%lld requeued\n", (long long)count);
    else
        code = cli_undone("nothing requeued", "postbag dead ls tells",
            postbag_admin_fault(a));
    postbag_admin_close(a);
    return code;
}

int cli_dead_discard(const struct args *args)
{
    struct postbag_admin *a;
    struct postbag_id id;
    int code;

    if ((args->id != NULL) + (args->seq != 0) != 1)
        return cli_complain(CLI_USAGE, "say which: --id ID or --seq N");
    if (args->id != NULL && ids_read(&id, args->id) != CLI_OK)
        return CLI_USAGE;
    code = cli_agree(args, "this drops a message for good");
    if (code == CLI_OK)
        code = cli_open(&a, args, 1);
    if (code != CLI_OK)
        return code;
    if (postbag_admin_discard(a, args->dest, args->seq,
            args->id == NULL ? NULL : &id) == POSTBAG_OK)
        (void)puts("1 discarded");
    else
        code = cli_undone(
            "nothing discarded", "postbag show tells", postbag_admin_fault(a));
    postbag_admin_close(a);
    return code;
}

/* In parts, to tell how far it is.  How many there are is a guess for the bar
 * alone, which does without it. */
static int purge(struct postbag_admin *a, int64_t *count)
{
    enum { PART = 8192 };
    struct postbag_backlog b = {.struct_size = sizeof(b)};
    int is_known = postbag_admin_backlog(a, NULL, &b) == POSTBAG_OK;
    int64_t deleted;
    int err;

    progress_begin("purge");
    do {
        progress_set(*count, is_known ? b.purge_lag : 0);
        deleted = 0;
        err = postbag_admin_purge(a, PART, &deleted);
        *count += deleted;
    } while (err == POSTBAG_OK && deleted >= PART);
    progress_end();
    return err;
}

int cli_purge(const struct args *args)
{
    struct postbag_admin *a;
    int64_t count = 0;
    int code =
        cli_agree(args, "this deletes the history of delivered messages");

    if (code == CLI_OK)
        code = cli_open(&a, args, 1);
    if (code != CLI_OK)
        return code;
    if (purge(a, &count) != POSTBAG_OK)
        code = cli_undone("stopped", "the same again deletes the rest",
            postbag_admin_fault(a));
    (void)printf("%lld deleted\n", (long long)count);
    postbag_admin_close(a);
    return code;
}
