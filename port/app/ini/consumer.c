/* SPDX-License-Identifier: MIT */
/* See consumer.h. */
#include "ini/consumer.h"

int ini_consumer_configure(struct postbag *p, const struct section *s,
    struct postbag_consumer_options options)
{
    struct postbag_version_rules versions = s->keys.consumer.versions;

    versions.struct_size = sizeof(versions);
    options.struct_size = sizeof(options);
    options.reply_priority = s->keys.consumer.reply_priority;
    int err = postbag_on_options(p, s->name, &options);
    return err == POSTBAG_OK ? postbag_on_versions(p, s->name, &versions) : err;
}
