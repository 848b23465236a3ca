/* SPDX-License-Identifier: MIT */
/* The settings of the inbox's receiver and workers.  Most of these settings are
 * described in options.h. */
#ifndef POSTBAG_SRC_INBOX_CONFIG_H
#define POSTBAG_SRC_INBOX_CONFIG_H

#include <stdint.h>

#include "base/log.h"
#include "base/shared.h"
#include "inbox/consumers.h"
#include "postbag/port.h"

/* Copied at open.  Except for db_path, pointers must stay valid until close. */
struct inbox_config {
    const char *db_path;
    const struct postbag_port *port;
    struct log log;
    const struct consumers *consumers;
    struct shared *shared; /* serialises this process's writers; may be NULL */
    const char *reply_topics; /* NULL or "": no replies */

    /* For the receiver. */
    const char *dest; /* the origin of its commands; NULL if unknown */
    uint32_t accept_ms;
    uint32_t max_payload; /* larger commands are stored as dead; 0: no limit */
    /* The option inbox_loop_limit, which ends feedback loops in which a handler's
     * messages come back as commands (loops/loops.h).  0 means no limit. */
    uint32_t loop_limit;
    uint32_t clean_session;
    const char *identity; /* NULL if the option is unset */
    const char *no_identity;
    const char *health_topic;          /* NULL or "" if there is none */
    struct postbag_wake *const *wakes; /* signalled for each new command */
    size_t wake_count;

    /* For the workers. */
    uint32_t retry_base_ms;
    uint32_t retry_cap_ms;
    uint32_t max_attempts; /* 0 if the option is unset */
    uint32_t reply_dead;   /* 1: also reply to commands that become dead */
};

/* Tells the port's test hook, if there is one, that `point` was reached. */
static inline void inbox_hook(const struct inbox_config *c, const char *point)
{
    if (c->port->hook != NULL)
        c->port->hook(c->port->ctx, point);
}

#endif
