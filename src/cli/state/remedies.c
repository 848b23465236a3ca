/* SPDX-License-Identifier: MIT */
/* See remedies.h. */
#include "state/remedies.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* The last row ends the table. */
static const struct remedy rows[] = {
#include "remedies.inc"
    {.name = NULL}};

const struct remedy *remedy_find(const char *name)
{
    const struct remedy *r = rows;

    while (r->name != NULL && strcmp(r->name, name) != 0)
        r++;
    assert(r->name != NULL);
    return r;
}

const char *remedy_problem(const struct remedy *r)
{
    return r->shown_as == NULL ? r->name : r->shown_as;
}

const char *remedy_text(const struct remedy *r, char text[REMEDY_TEXT_BYTES])
{
    char lasts[64] = "";

    if (r->event != NULL)
        (void)snprintf(lasts, sizeof(lasts),
            " It is reported for %s after the event.", r->event);
    (void)snprintf(text, REMEDY_TEXT_BYTES, "%s%s%s%s", r->remedy,
        r->gateway == NULL ? "" : " ", r->gateway == NULL ? "" : r->gateway,
        lasts);
    return text;
}
