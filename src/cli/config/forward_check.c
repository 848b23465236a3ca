/* SPDX-License-Identifier: MIT */
/* See forward_check.h. */
#include "config/forward_check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/error.h"
#include "config/no_proxy.h"

static int refuse(
    const struct config *c, const struct section *s, const char *text)
{
    return cli_complain(
        CLI_USAGE, "%s:%d: [forward %s]: %s", c->path, s->line, s->name, text);
}

/* ---- the same broker --------------------------------------------------- */

struct address {
    char host[256];
    long port;
};

/* Of the first URI of a list.  The library has checked the syntax. */
static struct address address_of(const char *uri)
{
    struct address a = {.port = 8883};
    const char *host = strstr(uri, "://");

    uri += strspn(uri, " \t");
    if (strncasecmp(uri, "tcp:", 4) == 0 || strncasecmp(uri, "mqtt:", 5) == 0)
        a.port = 1883;
    host = host != NULL ? host + strlen("://") : uri;
    size_t len = host[0] == '[' ? strcspn(host, "]") : 0;
    len += strcspn(host + len, ":/, \t");
    if (host[len] == ':')
        a.port = strtol(host + len + 1, NULL, 10);
    (void)snprintf(a.host, sizeof(a.host), "%.*s", (int)len, host);
    if (strcmp(a.host, "127.0.0.1") == 0 || strcmp(a.host, "[::1]") == 0)
        (void)snprintf(a.host, sizeof(a.host), "localhost");
    return a;
}

static int is_among(const char *uri, const char *list)
{
    const struct address a = address_of(uri);

    for (;; list++) {
        const struct address b = address_of(list);

        if (a.port == b.port && strcasecmp(a.host, b.host) == 0)
            return 1;
        list = strchr(list, ',');
        if (list == NULL)
            return 0;
    }
}

/* ---- loops ------------------------------------------------------------- */

/* Without "$share/GROUP/". */
static const char *topics_of(const char *filter)
{
    const char *end = strncmp(filter, "$share/", strlen("$share/")) == 0
                          ? strchr(filter + strlen("$share/"), '/')
                          : NULL;

    return end != NULL ? end + 1 : filter;
}

/* Can a topic match both?  Because of a prefix, a wildcard of `output` may
 * follow other characters in its level. */
static int overlaps(const char *output, const char *filter)
{
    for (; filter[0] != '#'; output++, filter++) {
        size_t fixed = strcspn(output, "/+#");
        size_t len = strcspn(output, "/");
        size_t filter_len = strcspn(filter, "/");

        if (filter[0] != '+' && (strncmp(output, filter, fixed) != 0 ||
                                    (fixed == len && filter_len != len)))
            return 0;
        if (output[fixed] == '#')
            return 1;
        output += len;
        filter += filter_len;
        if (*output == '\0' || *filter == '\0') /* a/# also matches a */
            return *output == *filter || strcmp(output, "/#") == 0 ||
                   strcmp(filter, "/#") == 0;
    }
    return 1;
}

static const char *prefix_of(const struct forward_keys *keys)
{
    return keys->prefix != NULL ? keys->prefix : "";
}

static int feeds(const struct config *c, const struct forward_keys *from,
    const struct forward_keys *to)
{
    char output[2 * FORWARD_TOPIC_MAX + 1];

    (void)snprintf(output, sizeof(output), "%s%s", prefix_of(from),
        topics_of(from->filter));
    return is_among(from->mqtt.uri, c->mqtt.uri) &&
           is_among(to->mqtt.uri, c->mqtt.uri) &&
           overlaps(output, topics_of(to->filter));
}

/* ---- sections ---------------------------------------------------------- */

static int is_same_client(
    const struct postbag_paho_config *a, const struct postbag_paho_config *b)
{
    return a->client_id != NULL && b->client_id != NULL &&
           strcmp(a->client_id, b->client_id) == 0 && is_among(a->uri, b->uri);
}

/* Each section has its own session, so both get a message that both match. */
static int duplicates(
    const struct forward_keys *a, const struct forward_keys *b)
{
    return is_among(a->mqtt.uri, b->mqtt.uri) &&
           strcmp(prefix_of(a), prefix_of(b)) == 0 && a->filter[0] != '$' &&
           b->filter[0] != '$' && overlaps(a->filter, b->filter);
}

static int check_pair(
    const struct config *c, const struct section *s, const struct section *to)
{
    char text[256];

    if (s != to &&
        is_same_client(&s->keys.forward.mqtt, &to->keys.forward.mqtt))
        return refuse(c, s, "another forward has the same client_id");
    if (to < s && duplicates(&s->keys.forward, &to->keys.forward))
        (void)cli_complain(CLI_OK,
            "%s:%d: warning: [forward %s]: topics that also match [forward %s] "
            "are forwarded twice",
            c->path, s->line, s->name, to->name);
    if (!feeds(c, &s->keys.forward, &to->keys.forward))
        return CLI_OK;
    (void)snprintf(text, sizeof(text),
        "a loop: uri is also the broker of [mqtt], where the filter of "
        "[forward %s] matches the forwarded topics; set a prefix that it "
        "does not match",
        to->name);
    return refuse(c, s, text);
}

int forward_transport(const struct config *c, const struct section *s,
    const char *client_id, struct postbag_transport **out)
{
    struct postbag_paho_config mqtt = s->keys.forward.mqtt;
    struct postbag_fault why = {0};

    mqtt.struct_size = sizeof(mqtt);
    mqtt.client_id = client_id;
    no_proxy_apply(mqtt.uri);
    return postbag_paho_new(out, &mqtt, &why) == POSTBAG_OK
               ? CLI_OK
               : refuse(c, s, why.text);
}

static int check_one(const struct config *c, const struct section *s)
{
    const struct forward_keys *keys = &s->keys.forward;
    struct postbag_transport *t = NULL;
    int code = forward_transport(c, s,
        keys->mqtt.client_id != NULL ? keys->mqtt.client_id : "default", &t);

    if (code != CLI_OK)
        return code;
    t->ops->destroy(t);
    if (strchr(keys->mqtt.uri, ',') != NULL)
        return refuse(c, s, "uri must name one broker");
    if (keys->prefix != NULL &&
        (strpbrk(keys->prefix, "+#") != NULL ||
            !postbag_is_mqtt_text(keys->prefix, strlen(keys->prefix))))
        return refuse(
            c, s, "prefix must be UTF-8 without +, # or control characters");
    if (is_same_client(&keys->mqtt, &c->mqtt))
        return refuse(c, s, "client_id must differ from that of [mqtt]");
    for (int i = 0; i < c->section_count && code == CLI_OK; i++)
        if (c->sections[i].type == SECTION_FORWARD)
            code = check_pair(c, s, &c->sections[i]);
    return code;
}

int forwards_check(const struct config *c)
{
    int code = CLI_OK;

    for (int i = 0; i < c->section_count && code == CLI_OK; i++)
        if (c->sections[i].type == SECTION_FORWARD)
            code = check_one(c, &c->sections[i]);
    return code;
}
