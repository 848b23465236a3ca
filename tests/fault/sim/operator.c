/* SPDX-License-Identifier: MIT */
/* A simulated operator, who requeues or discards messages, requeues commands
 * and restores the back end. */
#include <string.h>

#include "memdisk.h"
#include "postbag/admin.h"
#include "postbag/inbox.h"
#include "world.h"

static struct postbag_admin *open_admin(struct world *w)
{
    const struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = world_db(w),
        .port = &w->admin_process.port,
        .writable = 1,
        .busy_ms = 50};
    struct postbag_admin *admin = NULL;

    memdisk_process(w->disk, ++w->next_number);
    return postbag_admin_open(&admin, &c, NULL) == POSTBAG_OK ? admin : NULL;
}

/* Resets the model's record of a message that an operator has requeued. From now
 * on, the message may be sent again, even after later messages of its key. */
static void note_requeued(struct message *m)
{
    m->state = 0;
    m->attempts = 0;
    m->may_repeat = 1;
    m->was_released = 0;
    m->is_requeued = 1;
    m->refused = 0;
    m->is_refused_permanently = 0;
}

static void requeue_all(struct world *w, struct postbag_admin *admin)
{
    int64_t count = 0;

    if (postbag_admin_requeue(admin, NULL, 0, NULL, &count) != POSTBAG_OK)
        return;
    for (int i = 0; i < w->model.message_count; i++)
        if (w->model.messages[i].state == 'd')
            note_requeued(&w->model.messages[i]);
    w->count[REQUEUED] += count > 0;
    trace_line(w, "operator requeues %d", (int)count);
}

static void discard_one(struct world *w, struct postbag_admin *admin)
{
    int from = w->model.message_count;

    for (int i = from - 1; i >= 0; i--) {
        struct message *m = &w->model.messages[i];

        if (m->state == 0)
            continue;
        if (postbag_admin_discard(admin, NULL, m->seq, NULL) != POSTBAG_OK)
            return;
        m->is_discarded = 1;
        count_event(w, DISCARDED);
        trace_line(w, "operator discards m%d", i);
        return;
    }
}

static void care_for_commands(struct world *w, struct postbag_admin *admin)
{
    const struct postbag_inbox_choice all = {
        .struct_size = sizeof(all), .consumer = "fast"};
    int64_t count = 0;

    if (postbag_admin_inbox_requeue(admin, &all, &count) == POSTBAG_OK)
        w->count[COMMAND_REQUEUED] += count > 0;
}

void operator_step(struct world *w)
{
    struct postbag_admin *admin;

    if (w->seen.db == NULL ||
        w->seen.held + w->seen.dead + w->seen.inbox_dead == 0)
        return;
    admin = open_admin(w);
    if (admin == NULL)
        return;
    switch (rng_below(&w->rng, 3)) {
    case 0:
        requeue_all(w, admin);
        break;
    case 1:
        discard_one(w, admin);
        break;
    default:
        care_for_commands(w, admin);
        break;
    }
    postbag_admin_close(admin);
    port_changed(w, NULL);
}

void operator_requeue_all(struct world *w)
{
    struct postbag_admin *admin = open_admin(w);

    if (admin == NULL)
        return;
    requeue_all(w, admin);
    care_for_commands(w, admin);
    postbag_admin_close(admin);
    port_changed(w, NULL);
}

static int ask_for_resend(struct world *w)
{
    static char reply[POSTBAG_ANSWER_SIZE];
    const struct postbag_command request = {.struct_size = sizeof(request),
        .consumer = "postbag",
        .topic = "postbag/do/resend",
        .payload = "{}",
        .payload_len = 2};
    struct postbag_admin *admin = open_admin(w);

    if (admin == NULL)
        return 0;
    int err = postbag_admin_answer(admin, NULL, &request, reply);
    postbag_admin_close(admin);
    port_changed(w, NULL);
    trace_line(w, "operator asks for a resend: %d %s", err, reply);
    if (err != POSTBAG_OK || strstr(reply, "error") != NULL)
        return 0;
    /* The request has ended the lease, so any relay may acquire it. */
    w->owner = NULL;
    w->resent_step = w->steps;
    w->disruptions++;
    return 1;
}

/* A real request is repeated until it succeeds. Here, the restore waits for that. */
void operator_restore(struct world *w)
{
    if (w->seen.db != NULL && (w->p.omits_resend || ask_for_resend(w)))
        backend_restore(w);
}
