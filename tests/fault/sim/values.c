/* SPDX-License-Identifier: MIT */
/* See values.h. */
#include "values.h"

#include <string.h>

#include "world.h"

#define ALLOWED "live/power"
#define FORBIDDEN "live/forbidden"

struct value {
    unsigned process; /* process.number */
    uint64_t number;  /* how many values that process's calls have accepted */
};

void values_publish(struct process *p)
{
    struct world *w = p->world;

    if (w->p.values == 0 || !rng_chance(&w->rng, w->p.values))
        return;
    struct value v;
    memset(&v, 0, sizeof(v));
    v.process = p->number;
    v.number = p->values_accepted + 1;
    const struct postbag_message m = {.struct_size = sizeof(m),
        .topic =
            rng_chance(&w->rng, w->p.forbidden_values) ? FORBIDDEN : ALLOWED,
        .payload = &v,
        .payload_len = sizeof(v)};
    int err = postbag_publish_live(p->bag, &m);

    if (err == POSTBAG_OK)
        p->values_accepted++;
    else if (err != POSTBAG_ELINK && err != POSTBAG_EFENCED &&
             err != POSTBAG_EAGAIN && err != POSTBAG_EFULL)
        violation(w, "V1_value_was_accepted", "the call returns %d", err);
}

int values_check(struct wire *wire, const struct postbag_frame *f)
{
    struct world *w = wire->world;
    struct process *p = wire->process;
    struct value v = {0};

    if (f->payload_len == sizeof(v))
        memcpy(&v, f->payload, sizeof(v));
    if (v.process != p->number || v.number > p->values_accepted)
        violation(w, "V1_value_was_accepted", "p%d sends another", p->index);
    if (v.number <= p->value_sent)
        violation(w, "V2_values_ascend", "p%d sends an old one", p->index);
    if ((wire->is_inbound && !w->p.config.single_connection) ||
        f->property_count != 0 || f->retain)
        violation(w, "V3_value_is_bare", "p%d sends more", p->index);
    p->value_sent = v.number;
    count_event(w, VALUE_SENT);
    trace_line(w, "p%d sends a value on %s", p->index, f->topic);
    return strcmp(f->topic, FORBIDDEN) == 0;
}
