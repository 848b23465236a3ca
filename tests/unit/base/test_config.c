/* SPDX-License-Identifier: MIT */
/* Tests the default and the allowed range of each option, and the copying of a
 * configuration. */
#include "base/config.h"

#include <stdlib.h>

#include "postbag/port.h"
#include "postbag/transport.h"
#include "unit.h"

enum kind { U32, STR };

struct option {
    enum kind kind;
    const char *name;
    size_t at;
    uint32_t number;  /* the default, if the option is a number */
    const char *text; /* the default, if the option is a string */
    uint32_t min, max;
};

#define NUMBER_U32(def) def
#define NUMBER_STR(def) 0
#define TEXT_U32(def) NULL
#define TEXT_STR(def) def
#define OPTION(kind, name, def, min, max, unit, help) \
    {kind, #name, offsetof(struct postbag_config, name), NUMBER_##kind(def), \
        TEXT_##kind(def), min, max},

static const struct option options[] = {POSTBAG_OPTION_MAP(OPTION)};

static const struct postbag_port port;
static struct postbag_transport transport;

static struct postbag_config least(void)
{
    const struct postbag_config c = {
        .struct_size = sizeof(c),
        .db_path = "/x/gw.db",
        .port = &port,
        .transport = &transport,
    };

    return c;
}

static uint32_t *number_of(struct postbag_config *c, const struct option *o)
{
    return (uint32_t *)(void *)((char *)c + o->at);
}

static const char **text_of(struct postbag_config *c, const struct option *o)
{
    return (const char **)(void *)((char *)c + o->at);
}

static const char *mock_names(struct postbag_transport *t, const char **cert)
{
    (void)t, (void)cert;
    return "gw 1";
}

PLAIN_CASE(test_replies_follow_an_id_that_the_source_cannot_hold)
{
    const struct postbag_transport_ops ops = {
        .struct_size = sizeof(ops), .names = mock_names};
    struct postbag_config from = least();
    struct postbag_config c;

    from.transport = &(struct postbag_transport){.ops = &ops};
    assert_ok(postbag__config_copy(&c, &from, NULL));
    assert_string_equal(c.reply_topics, "gw/gw 1/res/#");
    postbag__config_free(&c);
}

PLAIN_CASE(test_option_that_is_zero_gets_its_default)
{
    const struct postbag_config from = least();
    struct postbag_config c;

    assert_ok(postbag__config_copy(&c, &from, NULL));
    for (size_t i = 0; i < COUNT(options); i++) {
        /* outbox/retention.c applies these two defaults. */
        if (number_of(&c, &options[i]) == &c.inbox_done_max_rows ||
            number_of(&c, &options[i]) == &c.inbox_dead_max_rows)
            assert_int_equal(*number_of(&c, &options[i]), 0);
        else if (text_of(&c, &options[i]) == &c.reply_topics)
            assert_string_equal(c.reply_topics, "gw/postbag/res/#");
        else if (number_of(&c, &options[i]) == &c.reply_dead)
            assert_int_equal(c.reply_dead, 1);
        else if (options[i].kind == U32)
            assert_int_equal(*number_of(&c, &options[i]), options[i].number);
        else if (text_of(&c, &options[i]) == &c.identity)
            assert_null(c.identity); /* inbox/identity applies its default */
        else
            assert_string_equal(*text_of(&c, &options[i]), options[i].text);
    }
    assert_string_equal(c.db_path, "/x/gw.db");
    assert_ptr_equal(c.port, &port);
    assert_ptr_equal(c.transport, &transport);
    postbag__config_free(&c);
}

static void expect(const struct postbag_config *from, int err,
    const struct option *o, const char *what)
{
    struct postbag_config c;
    struct postbag_fault why = {0};

    if (postbag__config_copy(&c, from, &why) != err)
        fail_msg("option %s: %s", o->name, what);
    if (err != POSTBAG_OK) {
        assert_has(why.text, o->name);
        assert_int_equal(why.code, err);
    }
    postbag__config_free(&c);
}

static void check_number(const struct option *o)
{
    struct postbag_config from = least();

    *number_of(&from, o) = o->max;
    expect(&from, POSTBAG_OK, o, "the maximum was refused");
    *number_of(&from, o) = o->max + 1;
    expect(&from, POSTBAG_EINVAL, o, "a value above the maximum was accepted");
    if (o->min == 0)
        return;
    *number_of(&from, o) = o->min;
    expect(&from, POSTBAG_OK, o, "the minimum was refused");
    if (o->min == 1)
        return;
    *number_of(&from, o) = o->min - 1;
    expect(&from, POSTBAG_EINVAL, o, "a value below the minimum was accepted");
}

static void check_text(const struct option *o)
{
    struct postbag_config from = least();
    char *text = calloc(1, o->max + 2u);

    assert_non_null(text);
    *text_of(&from, o) = text;
    if (o->min > 0)
        expect(&from, POSTBAG_EINVAL, o, "an empty string was accepted");
    memset(text, 'x', o->max);
    expect(&from, POSTBAG_OK, o, "the longest valid string was refused");
    memset(text, 'x', o->max + 1u);
    expect(&from, POSTBAG_EINVAL, o, "an overlong string was accepted");
    free(text);
}

/* Paho's send thread can miss a signal and sleep for a second. A window of at least
 * 16 messages lets a further send wake that thread. */
PLAIN_CASE(test_window_option_below_16_is_refused)
{
    struct postbag_config from = least();
    struct postbag_config c;

    from.window = 15;
    assert_int_equal(postbag__config_copy(&c, &from, NULL), POSTBAG_EINVAL);
    postbag__config_free(&c);
}

PLAIN_CASE(test_range_of_each_option_is_enforced)
{
    for (size_t i = 0; i < COUNT(options); i++) {
        if (options[i].kind == U32)
            check_number(&options[i]);
        else
            check_text(&options[i]);
    }
}

PLAIN_CASE(test_defaults_are_within_their_ranges)
{
    for (size_t i = 0; i < COUNT(options); i++) {
        const struct option *o = &options[i];

        /* A timeout of 0 selects a default that adapts to the link's speed. */
        if (strstr(o->name, "_timeout_ms") != NULL && o->number == 0)
            continue;
        /* An inbox_keep_s of 0 means that it is derived from session_expiry_s. */
        if (strcmp(o->name, "inbox_keep_s") == 0 && o->number == 0)
            continue;
        /* A max_attempts of 0 selects the default: 12 attempts, but no limit for a
         * topic that the broker forbids. */
        if (strcmp(o->name, "max_attempts") == 0 && o->number == 0)
            continue;
        /* A window of 0 adapts to the link. */
        if (strcmp(o->name, "window") == 0 && o->number == 0)
            continue;
        /* The source is derived from the client ID. */
        if (strcmp(o->name, "source") == 0)
            continue;
        /* A dead_max_* of 0 selects a share of the disk. */
        if (strstr(o->name, "dead_max_") == o->name && o->number == 0)
            continue;
        assert_in_range(
            o->kind == U32 ? o->number : strlen(o->text), o->min, o->max);
    }
}

PLAIN_CASE(test_string_options_are_copied)
{
    struct postbag_config from = least();
    struct postbag_config c;
    char dest[] = "cloud", path[] = "/y.db";

    from.dest = dest;
    from.db_path = path;
    assert_ok(postbag__config_copy(&c, &from, NULL));
    memset(dest, 'z', 5);
    memset(path, 'z', 5);
    assert_string_equal(c.dest, "cloud");
    assert_string_equal(c.db_path, "/y.db");
    postbag__config_free(&c);
}

PLAIN_CASE(test_config_without_required_fields_is_refused)
{
    struct postbag_config c;

    for (int i = 0; i < 3; i++) {
        struct postbag_config from = least();

        if (i == 0)
            from.db_path = NULL;
        if (i == 1)
            from.port = NULL;
        if (i == 2)
            from.transport = NULL;
        assert_int_equal(postbag__config_copy(&c, &from, NULL), POSTBAG_EINVAL);
        postbag__config_free(&c);
    }
}

PLAIN_CASE(test_struct_size_decides_which_fields_are_read)
{
    struct {
        struct postbag_config c;
        int added;
    } newer;
    struct postbag_config from = least();
    struct postbag_config c;

    from.struct_size = 0;
    assert_int_equal(postbag__config_copy(&c, &from, NULL), POSTBAG_EVERSION);
    postbag__config_free(&c);
    from.struct_size = offsetof(struct postbag_config, window);
    /* This value is invalid, but it is ignored: it lies beyond struct_size. */
    from.window = 7;
    assert_ok(postbag__config_copy(&c, &from, NULL));
    assert_int_equal(c.window, 0);
    postbag__config_free(&c);
    memset(&newer, 0, sizeof(newer));
    newer.c = least();
    newer.c.struct_size = sizeof(newer);
    assert_ok(postbag__config_copy(&c, &newer.c, NULL));
    postbag__config_free(&c);
    newer.added = 1;
    assert_int_equal(
        postbag__config_copy(&c, &newer.c, NULL), POSTBAG_EVERSION);
    postbag__config_free(&c);
}

PLAIN_CASE(test_reply_topics_must_be_valid_topic_filters)
{
    struct postbag_config from = least();
    struct postbag_config c;
    struct postbag_fault why;

    from.reply_topics = "re/#,re/+/x";
    assert_ok(postbag__config_copy(&c, &from, NULL));
    postbag__config_free(&c);
    from.reply_topics = "re/#/x";
    assert_int_equal(postbag__config_copy(&c, &from, &why), POSTBAG_EINVAL);
    assert_has(why.text, "reply_topics");
    postbag__config_free(&c);
}

/* Text options must be valid MQTT text, but a path may have any bytes. */
PLAIN_CASE(test_string_options_must_be_valid_mqtt_text)
{
    static const char *const bad[] = {"a\x01", "a\x7f", "a\xff", "\xc2\x85"};
    static const char *const names[] = {"dest", "source", "reply_topics"};

    for (size_t i = 0; i < COUNT(options); i++) {
        const struct option *o = &options[i];
        struct postbag_config from = least();

        for (size_t n = 0; n < COUNT(names) * COUNT(bad); n++) {
            if (strcmp(o->name, names[n / COUNT(bad)]) != 0)
                continue;
            *text_of(&from, o) = bad[n % COUNT(bad)];
            expect(&from, POSTBAG_EINVAL, o, "a bad character was accepted");
        }
        if (strcmp(o->name, "run_dir") != 0)
            continue;
        *text_of(&from, o) = "/\xff";
        expect(&from, POSTBAG_OK, o, "a path was refused");
    }
}

int main(void)
{
    return run_cases();
}
