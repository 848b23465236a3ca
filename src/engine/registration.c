/* SPDX-License-Identifier: MIT */
/* postbag_on and related functions.  They have their own file, so that only a
 * program that calls one of them links the inbox code. */
#include "engine/registration.h"

#include <assert.h>

#include "base/abi.h"
#include "engine/postbag.h"
#include "engine/reception.h"
#include "inbox/actions/actions.h"
#include "postbag/inbox.h"

static int add_consumer(struct postbag *p, const struct consumer *one)
{
    struct postbag_transport *t = p->engine.inbound.connection->link.transport;
    struct postbag_fault why;
    int err = POSTBAG_OK;

    if (p->is_prepared || t == NULL)
        return POSTBAG_ESTATE;
    postbag__reception_install(&p->engine.inbound);
    if (POSTBAG__TRANSPORT_HAS(t->ops, check_receiving))
        err = t->ops->check_receiving(t, &why);
    if (err == POSTBAG_OK)
        err = postbag__consumers_add(&p->consumers, one, &why);
    if (err != POSTBAG_OK)
        postbag__log(&p->engine.log, POSTBAG_LOG_ERROR, err, "%s", why.text);
    return err;
}

int postbag_on(struct postbag *p, const char *consumer, const char *filter,
    postbag_handler handler, void *ctx)
{
    const struct consumer one = {
        .name = consumer, .filter = filter, .handler = handler, .ctx = ctx};

    return p == NULL ? POSTBAG_EINVAL : add_consumer(p, &one);
}

int postbag_on_slow(struct postbag *p, const char *consumer, const char *filter,
    postbag_slow_part slow, postbag_handler handler, void *ctx)
{
    const struct consumer one = {.name = consumer,
        .filter = filter,
        .handler = handler,
        .ctx = ctx,
        .slow = slow};

    if (p == NULL || slow == NULL || handler == NULL)
        return POSTBAG_EINVAL;
    return add_consumer(p, &one);
}

int postbag_on_action(
    struct postbag *p, const char *name, const struct postbag_action *action)
{
    struct postbag_action mine;

    if (p == NULL || name == NULL || action == NULL)
        return POSTBAG_EINVAL;
    if (p->is_prepared)
        return POSTBAG_ESTATE;
    int err = postbag__adopt(&mine, sizeof(mine), action);
    if (err != POSTBAG_OK)
        return err;
    postbag__reception_install(&p->engine.inbound);
    err = postbag__actions_add(
        &p->consumers.actions, &p->engine.db, p->config.port, name, &mine);
    if (err != POSTBAG_OK)
        postbag__log(&p->engine.log, POSTBAG_LOG_ERROR, err, "%s",
            p->engine.db.fault.text);
    return err;
}

void postbag__on_program(
    struct postbag *p, const char *consumer, int (*was_stopped)(void *ctx))
{
    struct consumer *who = postbag__consumers_find(&p->consumers, consumer);

    assert(who != NULL && who->slow != NULL && !p->is_prepared);
    who->was_stopped = was_stopped;
}

size_t postbag_consumer_count(const struct postbag *p)
{
    return p == NULL ? 0 : p->consumers.count;
}

int postbag_queue_kept_replies(struct postbag *p)
{
    if (p == NULL)
        return POSTBAG_EINVAL;
    if (p->is_prepared)
        return POSTBAG_ESTATE;
    postbag__reception_install(&p->engine.inbound);
    return POSTBAG_OK;
}

/* Returns the setting of one version rule, such as "accept".  The consumer's own
 * setting, if there is one, overrides the engine's version_* option. */
static const char *word(const char *own, const char *option)
{
    return own != NULL ? own : option;
}

int postbag_on_versions(struct postbag *p, const char *consumer,
    const struct postbag_version_rules *rules)
{
    struct postbag_version_rules mine;
    struct postbag_fault why;
    struct order_rules read;
    struct consumer *who;
    int err;

    if (p == NULL || consumer == NULL || rules == NULL)
        return POSTBAG_EINVAL;
    if (p->is_prepared)
        return POSTBAG_ESTATE;
    err = postbag__adopt(&mine, sizeof(mine), rules);
    if (err != POSTBAG_OK)
        return err;
    who = postbag__consumers_find(&p->consumers, consumer);
    if (who == NULL)
        return POSTBAG_ENOTFOUND;
    read = who->versions;
    err =
        postbag__order_rules_read(&read, word(mine.gap, p->config.version_gap),
            word(mine.repeat, p->config.version_repeat),
            word(mine.back, p->config.version_back), &why);
    if (err == POSTBAG_OK)
        who->versions = read;
    else
        postbag__log(&p->engine.log, POSTBAG_LOG_ERROR, err, "consumer %s: %s",
            consumer, why.text);
    return err;
}

static int drops_option(
    const struct consumer *who, const struct postbag_consumer_options *o)
{
    return (who->identity != NULL && o->identity == NULL) ||
           (who->no_identity != NULL && o->no_identity == NULL) ||
           (who->reply_topic != NULL && o->reply_topic == NULL) ||
           (who->reply_priority != 0 && o->reply_priority == 0) ||
           (who->max_attempts != 0 && o->max_attempts == 0);
}

int postbag_on_options(struct postbag *p, const char *consumer,
    const struct postbag_consumer_options *options)
{
    struct postbag_consumer_options mine;
    struct postbag_fault why;
    struct consumer *who;
    int err;

    if (p == NULL || consumer == NULL || options == NULL)
        return POSTBAG_EINVAL;
    if (p->is_prepared)
        return POSTBAG_ESTATE;
    err = postbag__adopt(&mine, sizeof(mine), options);
    if (err != POSTBAG_OK)
        return err;
    who = postbag__consumers_find(&p->consumers, consumer);
    if (who == NULL)
        return POSTBAG_ENOTFOUND;
    if (drops_option(who, &mine))
        postbag__log(&p->engine.log, POSTBAG_LOG_WARNING, POSTBAG_OK,
            "consumer %s: postbag_on_options drops earlier options; repeat the "
            "file's identity, no_identity, reply_topic, reply_priority and "
            "max_attempts in the call",
            consumer);
    err = postbag__consumer_set_options(who, &mine, &why);
    if (err != POSTBAG_OK)
        postbag__log(&p->engine.log, POSTBAG_LOG_ERROR, err, "consumer %s: %s",
            consumer, why.text);
    return err;
}
