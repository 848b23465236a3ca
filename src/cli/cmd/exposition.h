/* SPDX-License-Identifier: MIT */
/* Prometheus' text format, version 0.0.4.  Each name begins with postbag_, each
 * sample has the label db, none has a time stamp. */
#ifndef POSTBAG_CLI_EXPOSITION_H
#define POSTBAG_CLI_EXPOSITION_H

#include <stdio.h>

#include "postbag/stats.h"

struct exposition {
    FILE *to;
    const char *db;
    const char *name;       /* of the family at hand */
    const char *of, *which; /* a label that is not our text; of NULL: none */
};

/* All samples of a family follow it.  A name that ends in _total is a
 * counter's, else it is a gauge's.  The name is borrowed until the next. */
void expose_family(struct exposition *x, const char *name, const char *help);
void expose_histogram_family(
    struct exposition *x, const char *name, const char *help);
/* labels: further ones, as they are written; NULL: none. */
void expose(const struct exposition *x, const char *labels, double value);
void expose_histogram(
    const struct exposition *x, const struct postbag_histogram *h);

#endif
