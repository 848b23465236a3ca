/* SPDX-License-Identifier: MIT */
/* See headers.h. */
#include "inbox/headers.h"

#include <string.h>

#include "base/jsonobject.h"
#include "base/mem.h"
#include "base/rfc3339.h"
#include "base/utf8.h"
#include "inbox/event.h"
#include "inbox/template.h"

static const char expirytime[] = "expirytime";

/* A service sends 0 or a time before 1970 for none.  Its invalid time is used
 * if there is no other, so that it is reported. */
static int replaces(const char *text, const char *own)
{
    int64_t ms;
    int64_t own_ms;

    if (!postbag__iso8601_read(text, &ms))
        return own == NULL && text[0] != '\0' && strcmp(text, "0") != 0;
    return ms > 0 && (!postbag__iso8601_read(own, &own_ms) || ms < own_ms);
}

/* `expiry`, if set, replaces the frame's own. */
static int write_json(
    const struct postbag_frame *f, const char *expiry, char **out)
{
    struct jsonobject j = {0};

    if (f->property_count == 0 && expiry == NULL)
        return POSTBAG_OK;
    for (size_t i = 0; i < f->property_count; i++) {
        const struct postbag_property *p = &f->properties[i];

        if (expiry == NULL || strcmp(p->name, expirytime) != 0)
            postbag__jsonobject_add(&j, p->name, p->value);
    }
    if (expiry != NULL)
        postbag__jsonobject_add(&j, expirytime, expiry);
    *out = postbag__jsonobject_end(&j);
    return *out == NULL ? POSTBAG_ENOMEM : POSTBAG_OK;
}

int postbag__headers_make(const struct postbag_frame *f,
    const struct request_rule *rule, char **out,
    char invalid[HEADERS_EXPIRY_SIZE])
{
    const char *name = rule->expiry;
    const char *expiry = postbag__frame_property(f, expirytime);
    char *text = NULL;
    int64_t ms;
    int err;

    *out = NULL;
    invalid[0] = '\0';
    if (name != NULL) {
        text = postbag__alloc(strlen(f->topic) + 1);
        if (text == NULL)
            return POSTBAG_ENOMEM;
        text[postbag__topic_query(text, f->topic, name, strlen(name))] = '\0';
        if (replaces(text, expiry))
            expiry = text;
    }
    if (expiry != NULL && !postbag__iso8601_read(expiry, &ms))
        postbag__printable(invalid, HEADERS_EXPIRY_SIZE, expiry);
    err = write_json(f, expiry == text ? text : NULL, out);
    postbag__free(text);
    return err;
}
