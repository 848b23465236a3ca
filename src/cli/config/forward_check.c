/* SPDX-License-Identifier: MIT */
/* See forward_check.h. */
#include "config/forward_check.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/topicfilter.h"
#include "common/error.h"
#include "common/out.h"
#include "config/no_proxy.h"
#include "config/rules.h"

OUT_FORMAT(3, 4)
static int refuse(
    const struct config *c, const struct section *s, const char *format, ...)
{
    char text[512];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    return cli_error(
        CLI_USAGE, "%s:%d: [forward %s]: %s", c->path, s->line, s->name, text);
}

/* ---- the same broker --------------------------------------------------- */

struct address {
    char host[256];
    long port;
};

/* Return the host and port of the first URI in a comma-separated list.  The
 * library has already checked the syntax. */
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

/* ---- pairs of rules ---------------------------------------------------- */

struct checked {
    const struct section *section;
    const struct postbag_paho_config *mqtt;
    struct rules rules;
};

/* A forwarding rule, together with the [forward] section that contains it. */
struct placed {
    const struct checked *in;
    const struct rule *rule;
};

enum { RULE_TEXT_BYTES = 420 };

/* Describe the rule for a message, such as "a/# out to gw/a/#".  Returns `out`. */
static const char *describe(const struct rule *r, char out[RULE_TEXT_BYTES])
{
    const char *incoming = r->is_source[LOCAL] ? "both with" : "in from";

    (void)snprintf(out, RULE_TEXT_BYTES, "%.200s %s %.200s", r->filter[LOCAL],
        r->is_source[REMOTE] ? incoming : "out to", r->filter[REMOTE]);
    return out;
}

static int overlap(
    struct placed a, enum side a_side, struct placed b, enum side b_side)
{
    return postbag__filters_overlap(
        postbag__filter_topics(a.rule->filter[a_side]),
        postbag__filter_topics(b.rule->filter[b_side]));
}

static int is_mqtt_3(const struct postbag_paho_config *mqtt)
{
    return mqtt->mqtt_version == 4;
}

/* Whether a message that rule `a` forwards could be forwarded again by rule `b`,
 * in the same direction.  That can happen only if the local broker is also the
 * remote broker. */
static int feeds(const struct config *c, struct placed a, struct placed b)
{
    if (!is_among(a.in->mqtt->uri, c->mqtt.uri) ||
        !is_among(b.in->mqtt->uri, c->mqtt.uri))
        return 0;
    for (int from = LOCAL; from <= REMOTE; from++)
        if (a.rule->is_source[from] && b.rule->is_source[from] &&
            overlap(a, other_side((enum side)from), b, (enum side)from))
            return 1;
    return 0;
}

/* Whether the outgoing rule `out` excludes every topic that `filter` matches.
 * `filter` refers to remote topics, but the option `exclude` refers to local ones.
 * So first replace the remote prefix in `filter` with the local prefix. */
static int spares_remote(struct placed out, const char *filter)
{
    char local[2 * FORWARD_TOPIC_MAX + 1];
    size_t len = strlen(out.rule->prefix[REMOTE]);

    if (strncmp(filter, out.rule->prefix[REMOTE], len) != 0)
        return 0;
    (void)snprintf(
        local, sizeof(local), "%s%s", out.rule->prefix[LOCAL], filter + len);
    return rules_exclude(&out.in->rules, local);
}

/* Find a broker at which the rules `out` and `in` would cause an echo.  In an
 * echo, one rule forwards a message to the broker, and the broker sends it back
 * because the other rule subscribes to its topic.  Echoes happen only with MQTT
 * 3.1.1, which lacks the No Local subscription option.  Returns "local",
 * "remote", or NULL if there is no such broker. */
static const char *echoing_broker(
    const struct config *c, struct placed out, struct placed in)
{
    if (!out.rule->is_source[LOCAL] || !in.rule->is_source[REMOTE])
        return NULL;
    if ((is_mqtt_3(out.in->mqtt) || is_mqtt_3(in.in->mqtt)) &&
        is_among(out.in->mqtt->uri, in.in->mqtt->uri) &&
        overlap(in, LOCAL, out, LOCAL) &&
        !rules_exclude(&out.in->rules, in.rule->filter[LOCAL]))
        return "local";
    if (is_mqtt_3(&c->mqtt) && overlap(out, REMOTE, in, REMOTE) &&
        !spares_remote(out, in.rule->filter[REMOTE]))
        return "remote";
    return NULL;
}

/* Whether both rules would forward the same message.  Each [forward] section
 * forwards on its own, so that message would arrive twice. */
static int duplicates(struct placed a, struct placed b)
{
    if (!is_among(a.in->mqtt->uri, b.in->mqtt->uri) ||
        rules_exclude(&a.in->rules, b.rule->filter[LOCAL]) ||
        rules_exclude(&b.in->rules, a.rule->filter[LOCAL]))
        return 0;
    return ((a.rule->is_source[LOCAL] && b.rule->is_source[LOCAL]) ||
               (a.rule->is_source[REMOTE] && b.rule->is_source[REMOTE])) &&
           strcmp(a.rule->prefix[REMOTE], b.rule->prefix[REMOTE]) == 0 &&
           postbag__filters_overlap(
               a.rule->filter[LOCAL], b.rule->filter[LOCAL]) &&
           a.rule->filter[LOCAL][0] != '$';
}

static int check_rules(const struct config *c, struct placed a, struct placed b)
{
    const char *broker = echoing_broker(c, a, b);
    char rule[RULE_TEXT_BYTES];

    if (feeds(c, a, b))
        return refuse(c, a.in->section,
            "a loop: uri is also the broker of [mqtt], where the filter of "
            "[forward %s] (%.80s) matches the topics that the rule %.160s "
            "forwards; set a prefix that it does not match",
            b.in->section->name,
            b.rule->filter[b.rule->is_source[LOCAL] ? LOCAL : REMOTE],
            describe(a.rule, rule));
    if (broker != NULL)
        return refuse(c, a.in->section,
            "a loop: the way out (%.80s) and the way in (%.80s) overlap at the "
            "%s broker, which needs MQTT 5; change mqtt_version, or separate "
            "the topics",
            a.rule->filter[LOCAL], b.rule->filter[LOCAL], broker);
    return CLI_OK;
}

/* ---- advice ------------------------------------------------------------ */

static void warn(const struct config *c, struct placed p, const char *text)
{
    char rule[RULE_TEXT_BYTES];

    (void)cli_error(CLI_OK, "%s:%d: warning: [forward %s]: the rule %s %s",
        c->path, p.in->section->line, p.in->section->name,
        describe(p.rule, rule), text);
}

/* Whether the prefixes of rule `b` are those of rule `a`, with the same text
 * appended to both.  For example, the local and remote prefixes "x/y/" and "gw/y/"
 * extend "x/" and "gw/". */
static int extends(const struct rule *a, const struct rule *b)
{
    size_t local = strlen(a->prefix[LOCAL]);
    size_t remote = strlen(a->prefix[REMOTE]);

    return strncmp(a->prefix[LOCAL], b->prefix[LOCAL], local) == 0 &&
           strncmp(a->prefix[REMOTE], b->prefix[REMOTE], remote) == 0 &&
           strcmp(b->prefix[LOCAL] + local, b->prefix[REMOTE] + remote) == 0;
}

/* Whether two rules form a chain: `sender` publishes a message at the broker `at`,
 * and `taker` matches that message there.  A chain does not work, because the relay
 * ignores messages that it has published itself.  The pair does not count as a
 * chain if `taker` would only return the message to its original broker and
 * topic. */
static int is_chained(struct placed sender, enum side at, struct placed taker)
{
    int is_one_site = is_among(sender.in->mqtt->uri, taker.in->mqtt->uri);

    if (!sender.rule->is_source[other_side(at)] || !taker.rule->is_source[at] ||
        !overlap(sender, at, taker, at))
        return 0;
    if (at == LOCAL ? !is_one_site || rules_exclude(&taker.in->rules,
                                          sender.rule->filter[LOCAL])
                    : spares_remote(sender, taker.rule->filter[REMOTE]))
        return 0;
    return !is_one_site || !(extends(sender.rule, taker.rule) ||
                               extends(taker.rule, sender.rule));
}

static void advise_on_chains(
    const struct config *c, struct placed taker, const struct checked *other)
{
    char rule[RULE_TEXT_BYTES];
    char text[640];

    for (size_t i = 0; i < 2 * other->rules.count; i++) {
        const struct placed sender = {other, &other->rules.list[i / 2]};

        if (!is_chained(sender, (enum side)(i % 2), taker))
            continue;
        (void)snprintf(text, sizeof(text),
            "does not get the messages of the rule %s of [forward %s]: the "
            "relay takes none of its own back from the %s broker",
            describe(sender.rule, rule), other->section->name,
            i % 2 == LOCAL ? "local" : "remote");
        warn(c, taker, text);
    }
}

static int names(const struct rule *r, enum side side, const char *topic)
{
    return topic != NULL && r->is_source[side] &&
           strcmp(r->filter[side], topic) == 0;
}

static int advise(
    const struct config *c, const struct checked *a, const struct checked *b)
{
    const struct forward_keys *keys = &b->section->keys.forward;

    for (size_t i = 0; i < a->rules.count; i++) {
        const struct placed p = {a, &a->rules.list[i]};

        if (a == b && p.rule->is_qos0 && !keys->drop_qos0)
            warn(c, p,
                "has QoS 0, but its messages are stored and can arrive late; "
                "set drop_qos0 = yes to drop them as a bridge does, or write "
                "QoS 1");
        if (names(p.rule, LOCAL, keys->state_topic) ||
            names(p.rule, REMOTE, keys->remote_state_topic) ||
            (a == b && names(p.rule, REMOTE, c->engine.health_topic)))
            warn(c, p,
                "takes the relay's own state, which never crosses; use "
                "state_topic and remote_state_topic");
        advise_on_chains(c, p, b);
    }
    return CLI_OK;
}

/* ---- sections ---------------------------------------------------------- */

static int is_same_client(
    const struct postbag_paho_config *a, const struct postbag_paho_config *b)
{
    return a->client_id != NULL && b->client_id != NULL &&
           strcmp(a->client_id, b->client_id) == 0 && is_among(a->uri, b->uri);
}

static int check_pair(
    const struct config *c, const struct checked *a, const struct checked *b)
{
    int has_duplicates = 0;
    int code = CLI_OK;

    if (a != b && is_same_client(a->mqtt, b->mqtt))
        return refuse(c, a->section, "[forward %s] has the same client_id",
            b->section->name);
    if (a != b && a->section->keys.forward.remote_state_topic != NULL &&
        b->section->keys.forward.remote_state_topic != NULL)
        return refuse(c, a->section,
            "[forward %s] has remote_state_topic too; only one forward can",
            b->section->name);
    for (size_t i = 0; i < a->rules.count && code == CLI_OK; i++) {
        for (size_t j = 0; j < b->rules.count && code == CLI_OK; j++) {
            const struct placed first = {a, &a->rules.list[i]};
            const struct placed second = {b, &b->rules.list[j]};

            has_duplicates |= b < a && duplicates(first, second);
            code = check_rules(c, first, second);
        }
    }
    if (has_duplicates)
        (void)cli_error(CLI_OK,
            "%s:%d: warning: [forward %s]: topics that also match [forward %s] "
            "are forwarded twice",
            c->path, a->section->line, a->section->name, b->section->name);
    return code;
}

/* Returns a consumer that would receive the same message as the rule, from the
 * remote broker on one connection, or NULL.  That cannot work: the message has only
 * one PUBACK, so the rule and the consumer cannot acknowledge it separately. */
static const struct section *rival_of(
    const struct config *c, const struct rule *r)
{
    if (!r->is_source[REMOTE] || !config_has_single_connection(c))
        return NULL;
    for (int i = 0; i < c->section_count; i++) {
        const struct section *s = &c->sections[i];

        if (s->type == SECTION_CONSUMER &&
            postbag__filters_overlap(
                postbag__filter_topics(s->keys.consumer.filter),
                postbag__filter_topics(r->filter[REMOTE])))
            return s;
    }
    return NULL;
}

/* A second connection is no remedy, because a broker that takes the client ID from
 * the login lets the two evict each other. */
static int check_consumers(const struct config *c, const struct checked *f)
{
    char rule[RULE_TEXT_BYTES];

    for (size_t i = 0; i < f->rules.count; i++) {
        const struct section *s = rival_of(c, &f->rules.list[i]);

        if (s != NULL)
            return refuse(c, f->section,
                "the rule %.160s overlaps the filter %.80s of [consumer %s], "
                "and both must share a single connection; narrow the rule, or "
                "remove that consumer",
                describe(&f->rules.list[i], rule), s->keys.consumer.filter,
                s->name);
    }
    return CLI_OK;
}

int forward_transport(const struct config *c, const struct section *s,
    const char *client_id, struct postbag_transport **out)
{
    struct postbag_paho_config mqtt = s->keys.forward.mqtt;
    struct postbag_fault why = {0};

    mqtt.struct_size = sizeof(mqtt);
    mqtt.client_id = client_id;
    no_proxy_apply(mqtt.uri);
    if (postbag_paho_new(out, &mqtt, &why) != POSTBAG_OK)
        return refuse(c, s, "%s", why.text);
    if ((*out)->ops->check_receiving(*out, &why) == POSTBAG_OK)
        return CLI_OK;
    (*out)->ops->destroy(*out);
    *out = NULL;
    return refuse(c, s, "%s", why.text);
}

static int is_topic(const char *text)
{
    return text == NULL || (strpbrk(text, "+#") == NULL &&
                               postbag_is_mqtt_text(text, strlen(text)));
}

static const char *objection_to(const struct config *c, const struct checked *f)
{
    const struct forward_keys *keys = &f->section->keys.forward;

    if (strchr(keys->mqtt.uri, ',') != NULL)
        return "uri must name one broker";
    if (!is_topic(keys->prefix))
        return "prefix must be UTF-8 without +, # or control characters";
    if (keys->prefix != NULL && keys->filter == NULL)
        return "prefix belongs to filter; a topic line has its own prefixes";
    if (!is_topic(keys->state_topic))
        return "state_topic must be UTF-8 without +, # or control characters";
    if (!is_topic(keys->remote_state_topic))
        return "remote_state_topic must be UTF-8 without +, # or control "
               "characters";
    if (keys->remote_state_topic != NULL &&
        (c->engine.health_topic != NULL || c->mqtt.will_topic != NULL))
        return "remote_state_topic needs the connection's only last will: "
               "remove health_topic and will_topic";
    if (is_same_client(&keys->mqtt, &c->mqtt))
        return "client_id must differ from that of [mqtt]";
    if (rules_have_source(&f->rules, REMOTE) && c->mqtt.client_id == NULL)
        return "the way in needs client_id in [mqtt], so that the broker keeps "
               "its messages while the device is offline";
    return NULL;
}

static int check_one(const struct config *c, const struct checked *f)
{
    struct postbag_transport *t = NULL;
    int code = forward_transport(c, f->section,
        f->mqtt->client_id != NULL ? f->mqtt->client_id : "default", &t);

    if (code != CLI_OK || t == NULL)
        return code;
    t->ops->destroy(t);
    const char *objection = objection_to(c, f);
    return objection != NULL ? refuse(c, f->section, "%s", objection)
                             : check_consumers(c, f);
}

static int check_all(const struct config *c, int advises)
{
    struct checked all[SECTIONS_MOST];
    int count = 0;
    int code = CLI_OK;

    for (int i = 0; i < c->section_count && code == CLI_OK; i++) {
        const struct section *s = &c->sections[i];

        if (s->type != SECTION_FORWARD)
            continue;
        struct checked *f = &all[count++];
        *f = (struct checked){.section = s, .mqtt = &s->keys.forward.mqtt};
        code = rules_read(&f->rules, &s->keys.forward) == 0
                   ? check_one(c, f)
                   : refuse(c, s, "cannot read the topic lines");
    }
    for (int i = 0; i < count * count && code == CLI_OK; i++)
        code = (advises ? advise : check_pair)(
            c, &all[i / count], &all[i % count]);
    for (int i = 0; i < count; i++)
        rules_free(&all[i].rules);
    return code;
}

int forwards_check(const struct config *c)
{
    return check_all(c, 0);
}

void forwards_advise(const struct config *c)
{
    (void)check_all(c, 1);
}

int forwards_keep_session(const struct config *c)
{
    int is_found = 0;

    for (int i = 0; i < c->section_count && !is_found; i++) {
        struct rules rules;

        if (c->sections[i].type != SECTION_FORWARD)
            continue;
        is_found =
            rules_read(&rules, &c->sections[i].keys.forward) != 0 ||
            rules_have_source(&rules, REMOTE) ||
            (c->sections[i].keys.forward.retain && c->mqtt.client_id != NULL);
        rules_free(&rules);
    }
    return is_found;
}
