/* SPDX-License-Identifier: MIT */
/* See remote.h.  A request may need many transactions, so it runs in a slow part,
 * on a connection that is open only meanwhile.  The handler then queues the reply. */
#include "remote.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "ini/consumer.h"
#include "postbag/admin.h"

#define FILTER_END "/postbag/do/+"

/* Only the consumer's thread uses this. */
struct remote {
    struct postbag_admin_config config;
    char db_path[PATH_MAX], dest[65];
    char reply[POSTBAG_ANSWER_SIZE];
};

static enum postbag_outcome act(void *ctx, const struct postbag_command *cmd)
{
    struct remote *r = ctx;
    struct postbag_admin *a = NULL;
    struct postbag_fault why = {0};
    char text[sizeof(why.text) + 100];
    const char *name = strrchr(cmd->topic, '/') + 1;
    int err = postbag_admin_open(&a, &r->config, &why);

    if (err == POSTBAG_OK) {
        err = postbag_admin_answer(a, r->dest, cmd, r->reply);
        why = *postbag_admin_fault(a);
    }
    postbag_admin_close(a);
    /* The name is the sender's text, so only its leading letters are logged. */
    (void)snprintf(text, sizeof(text), "request %.*s from the server: %.200s",
        (int)strspn(name, "abcdefghijklmnopqrstuvwxyz"), name,
        err != POSTBAG_OK              ? why.text
        : strcmp(name, "inspect") == 0 ? "answered"
                                       : r->reply);
    r->config.log(r->config.log_ctx,
        &(struct postbag_log_line){POSTBAG_LOG_NOTICE, err, 0, text});
    return err == POSTBAG_OK ? POSTBAG_DONE : POSTBAG_RETRY;
}

static enum postbag_outcome reply(
    void *ctx, const struct postbag_command *cmd, struct postbag_writer *w)
{
    const struct remote *r = ctx;
    const struct postbag_message m = {.struct_size = sizeof(m),
        .payload = r->reply,
        .payload_len = strlen(r->reply),
        .content_type = "application/json"};
    int err = postbag_reply_or_keep(w, cmd, &m);

    if (err == POSTBAG_ETOOBIG || err == POSTBAG_EINVAL)
        return postbag_reject(cmd, "done, but the reply cannot be sent");
    return err == POSTBAG_OK || err == POSTBAG_ENOTFOUND ? POSTBAG_DONE
                                                         : POSTBAG_RETRY;
}

int postbag__remote_is_section(const struct section *s)
{
    const struct consumer_keys *keys = &s->keys.consumer;

    if (s->type != SECTION_CONSUMER || strcmp(s->name, "postbag") != 0)
        return 0;
    const char *end = strstr(keys->filter, FILTER_END);
    return keys->exec == NULL && end != NULL && strcmp(end, FILTER_END) == 0;
}

int postbag__remote_subscribe(struct remote **out, struct postbag *p,
    const struct postbag_config *c, const struct section *s)
{
    struct postbag_consumer_options options = s->keys.consumer.options;
    struct remote *r = *out = calloc(1, sizeof(*r));

    if (r == NULL)
        return POSTBAG_ENOMEM;
    /* The firmware may change its working directory later. */
    if (realpath(c->db_path, r->db_path) == NULL)
        return POSTBAG_EIO;
    (void)snprintf(r->dest, sizeof(r->dest), "%s", c->dest ? c->dest : "main");
    r->config = (struct postbag_admin_config){.struct_size = sizeof(r->config),
        .db_path = r->db_path,
        .port = c->port,
        .writable = 1,
        .single_process = c->single_process,
        .sector_padding = c->sector_padding,
        .log = c->log,
        .log_ctx = c->log_ctx};
    options.has_outside_effect = 1;
    int err =
        postbag_on_slow(p, s->name, s->keys.consumer.filter, act, reply, r);
    return err == POSTBAG_OK ? ini_consumer_configure(p, s, options) : err;
}
