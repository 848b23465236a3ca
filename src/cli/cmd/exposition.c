/* SPDX-License-Identifier: MIT */
/* See exposition.h. */
#include "cmd/exposition.h"

#include <string.h>

#include "postbag/transport.h"

static void begin(
    struct exposition *x, const char *name, const char *help, const char *type)
{
    x->name = name;
    x->of = NULL;
    (void)fprintf(x->to, "# HELP postbag_%s %s.\n# TYPE postbag_%s %s\n", name,
        help, name, type);
}

void expose_family(struct exposition *x, const char *name, const char *help)
{
    begin(x, name, help, strstr(name, "_total") != NULL ? "counter" : "gauge");
}

void expose_histogram_family(
    struct exposition *x, const char *name, const char *help)
{
    begin(x, name, help, "histogram");
}

/* One value that is no UTF-8 would have the whole file refused. */
static void put_label(FILE *to, const char *name, const char *value)
{
    int is_text = postbag_is_mqtt_text(value, strlen(value));

    (void)fprintf(to, "%s=\"", name);
    for (; *value != '\0'; value++) {
        unsigned char c = (unsigned char)*value;

        if (!is_text && (c < ' ' || c > '~'))
            (void)fprintf(to, "\\\\x%02x", c);
        else
            (void)fprintf(to, "%s%c", c == '"' || c == '\\' ? "\\" : "", c);
    }
    (void)fputc('"', to);
}

static void put_sample(const struct exposition *x, const char *suffix,
    const char *labels, double value)
{
    (void)fprintf(x->to, "postbag_%s%s{", x->name, suffix);
    put_label(x->to, "db", x->db);
    if (x->of != NULL) {
        (void)fputc(',', x->to);
        put_label(x->to, x->of, x->which);
    }
    if (labels != NULL)
        (void)fprintf(x->to, ",%s", labels);
    (void)fprintf(x->to, "} %.15g\n", value);
}

void expose(const struct exposition *x, const char *labels, double value)
{
    put_sample(x, "", labels, value);
}

void expose_histogram(
    const struct exposition *x, const struct postbag_histogram *h)
{
    static const double bounds_ms[] = {POSTBAG_BUCKET_BOUNDS_MS};
    double count = 0;

    for (int i = 0; i < POSTBAG_BUCKETS; i++) {
        char le[32] = "le=\"+Inf\"";

        if (i < POSTBAG_BUCKETS - 1)
            (void)snprintf(le, sizeof(le), "le=\"%g\"", bounds_ms[i] / 1000);
        count += h->buckets[i];
        put_sample(x, "_bucket", le, count);
    }
    put_sample(x, "_sum", NULL, (double)h->sum_ms / 1000);
    put_sample(x, "_count", NULL, count);
}
