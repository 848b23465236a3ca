/* SPDX-License-Identifier: MIT */
/* See rules.h. */
#include "config/rules.h"

#include <string.h>

#include "base/mem.h"
#include "base/topicfilter.h"
#include "text.h"

#define FORM "PATTERN [out|in|both] [QOS] [LOCAL_PREFIX REMOTE_PREFIX]"

enum { WORDS_MAX = 5 };

struct parsed {
    struct span pattern, prefix[2];
    int is_source[2];
    int is_qos0;
};

/* ---- one line ---------------------------------------------------------- */

static struct span skip(struct span s, size_t len)
{
    return (struct span){s.text + len, s.len - len};
}

/* Take the next word off the line, without its double quotes. */
static struct span take_word(struct span *line)
{
    const char *close = line->text[0] == '"'
                            ? memchr(line->text + 1, '"', line->len - 1)
                            : NULL;
    struct span word = {line->text, 0};

    if (close != NULL) {
        word = (struct span){line->text + 1, (size_t)(close - line->text) - 1};
        *line = skip(*line, word.len + 2);
        return word;
    }
    while (word.len < line->len &&
           text_blanks(line->text + word.len, line->len - word.len) == 0)
        word.len++;
    *line = skip(*line, word.len);
    return word;
}

/* Split the value of a `topic` line into words.  A word that starts with ";" or "#"
 * begins a comment.  But the first word is the topic pattern, so there "#" is a
 * wildcard.  Returns the number of words, or WORDS_MAX + 1 if there are too
 * many. */
static int split(struct span line, struct span words[WORDS_MAX])
{
    for (int count = 0;; count++) {
        line = skip(line, text_blanks(line.text, line.len));
        if (line.len == 0 || line.text[0] == ';' ||
            (count > 0 && line.text[0] == '#'))
            return count;
        if (count == WORDS_MAX)
            return count + 1;
        words[count] = take_word(&line);
    }
}

static int read_direction(struct span word, int is_source[2])
{
    int is_both = span_is(word, "both");

    is_source[REMOTE] = is_both || span_is(word, "in");
    is_source[LOCAL] = !span_is(word, "in");
    return is_source[REMOTE] || span_is(word, "out");
}

static int is_number(struct span word)
{
    return word.len > 0 && strspn(word.text, "-0123456789") >= word.len;
}

static int looks_like_prefix(struct span word)
{
    return word.len == 0 || word.text[word.len - 1] == '/';
}

/* Return an error text if the words have a likely typing mistake, or else NULL.
 * mosquitto would silently take such a mistake as part of a topic. */
static const char *typing_mistake(const struct span *words, int count)
{
    static const char *const quotes[] = {
        "\"", "'", "\xE2\x80\x98", "\xE2\x80\x9C", "\xE2\x80\x9E"};
    int is_source[2];

    for (int i = 0; i < count; i++) {
        for (size_t q = 0; q < sizeof(quotes) / sizeof(quotes[0]); q++)
            if (text_prefix(words[i].text, words[i].len, quotes[q]) > 0)
                return "has a quote other than a pair of plain \"";
        if (i == 2 && is_number(words[1]) &&
            read_direction(words[i], is_source))
            return "has its direction after the QoS";
    }
    return NULL;
}

static const char *parse(struct span line, struct parsed *out)
{
    struct span words[WORDS_MAX];
    int count = split(line, words);
    int at = 1;

    *out = (struct parsed){.pattern = {"", 0},
        .prefix = {{"", 0}, {"", 0}},
        .is_source = {[LOCAL] = 1}};
    if (count == 0 || count > WORDS_MAX)
        return "must be " FORM;
    const char *mistake = typing_mistake(words, count);
    if (mistake != NULL)
        return mistake;
    out->pattern = words[0];
    at += at < count && read_direction(words[at], out->is_source);
    int has_qos = at < count && is_number(words[at]);
    if (has_qos &&
        (words[at].len > 1 || strchr("012", *words[at].text) == NULL))
        return "has a QoS other than 0, 1 or 2";
    out->is_qos0 = !has_qos || *words[at].text == '0';
    at += has_qos;
    /* The remaining words are the prefixes.  On a line without a QoS, a
     * mistyped direction would be taken for a prefix.  Two checks catch that
     * mistake:
     * - A line without a QoS must have either two prefixes or none.
     * - On a line with neither a QoS nor a direction, the first prefix must be
     *   empty or end in a slash. */
    if (count - at > 2 ||
        (!has_qos && at < count &&
            (count - at != 2 || (at == 1 && !looks_like_prefix(words[at])))))
        return "must be " FORM;
    for (int side = LOCAL; at < count; side++)
        out->prefix[side] = words[at++];
    return NULL;
}

static char *join(struct span a, struct span b)
{
    char *text = postbag__alloc(a.len + b.len + 1);

    if (text != NULL) {
        memcpy(text, a.text, a.len);
        memcpy(text + a.len, b.text, b.len);
        text[a.len + b.len] = '\0';
    }
    return text;
}

static struct span span_of(const char *text)
{
    return text != NULL ? (struct span){text, strlen(text)}
                        : (struct span){"", 0};
}

static const char *side_objection(struct span prefix, struct span pattern)
{
    const char *objection = NULL;
    char *filter = join(prefix, pattern);

    if (filter == NULL)
        return "cannot be read: out of memory";
    if (prefix.len + pattern.len == 0)
        objection = "needs both prefixes if the pattern is \"\"";
    else if (prefix.len + pattern.len > FORWARD_TOPIC_MAX)
        objection = "has a prefix and pattern of more than 4095 bytes";
    else if (!postbag_is_mqtt_text(filter, strlen(filter)))
        objection = "must be UTF-8 without control characters";
    else if (strcspn(filter, "+#") < prefix.len)
        objection = "has + or # in a prefix";
    else if (!postbag__filter_is_valid(filter))
        objection = "has a prefix that does not end with / before a wildcard";
    postbag__free(filter);
    return objection;
}

const char *rules_topic_objection(struct span line)
{
    struct parsed p;
    const char *objection = parse(line, &p);
    char *pattern = objection == NULL ? join(span_of(""), p.pattern) : NULL;

    if (pattern != NULL && pattern[0] != '\0' &&
        !postbag__filter_is_valid(pattern))
        objection = "has an invalid pattern: + and # stand for a whole level, "
                    "and # only for the last";
    postbag__free(pattern);
    for (int side = LOCAL; side <= REMOTE && objection == NULL; side++)
        objection = side_objection(p.prefix[side], p.pattern);
    return objection;
}

/* ---- a section --------------------------------------------------------- */

/* Take the next item of a list, without blanks around it. */
static struct span take_item(const char **list, const char *separator)
{
    struct span item = {*list, strcspn(*list, separator)};

    *list = item.text[item.len] != '\0' ? item.text + item.len + 1 : NULL;
    item = skip(item, text_blanks(item.text, item.len));
    while (item.len > 0 && strchr(" \t\r", item.text[item.len - 1]) != NULL)
        item.len--;
    return item;
}

const char *rules_exclude_objection(const char *text)
{
    int is_valid = 1;

    while (text != NULL && is_valid) {
        char *filter = join(span_of(""), take_item(&text, ","));

        is_valid = filter != NULL && postbag__filter_is_valid(filter);
        postbag__free(filter);
    }
    return is_valid ? NULL
                    : "must be topic filters, separated by commas: + and # "
                      "stand for a whole level, and # only for the last";
}

static size_t count_items(const char *list, char separator)
{
    size_t count = list != NULL;

    while (list != NULL && *list != '\0')
        count += *list++ == separator;
    return count;
}

static int add_rule(struct rules *r, const struct parsed *p)
{
    struct rule *rule = &r->list[r->count++];
    int err = 0;

    rule->is_qos0 = p->is_qos0;
    for (int side = LOCAL; side <= REMOTE; side++) {
        struct span pattern = p->pattern;
        char *whole = join(span_of(""), pattern);

        /* A leading $share/GROUP/ applies only at the broker where the rule
         * subscribes.  Remove it from the pattern for the other broker. */
        if (whole != NULL && !p->is_source[side])
            pattern =
                skip(pattern, (size_t)(postbag__filter_topics(whole) - whole));
        rule->is_source[side] = p->is_source[side];
        rule->prefix[side] = join(p->prefix[side], span_of(""));
        rule->filter[side] = join(p->prefix[side], pattern);
        if (whole == NULL || rule->prefix[side] == NULL ||
            rule->filter[side] == NULL)
            err = -1;
        postbag__free(whole);
    }
    return err;
}

int rules_read(struct rules *out, const struct forward_keys *keys)
{
    struct parsed p = {.pattern = span_of(keys->filter),
        .prefix = {span_of(""), span_of(keys->prefix)},
        .is_source = {[LOCAL] = 1}};
    int err = 0;

    *out = (struct rules){
        .list = postbag__alloc(
            (count_items(keys->topics, '\n') + 1) * sizeof(*out->list)),
        .excluded = postbag__alloc(
            (count_items(keys->exclude, ',') + 1) * sizeof(char *))};
    if (out->list == NULL || out->excluded == NULL)
        return -1;
    if (keys->filter != NULL)
        err = add_rule(out, &p);
    for (const char *at = keys->topics; at != NULL && err == 0;)
        err = parse(take_item(&at, "\n"), &p) == NULL ? add_rule(out, &p) : -1;
    for (const char *at = keys->exclude; at != NULL && err == 0;) {
        char *filter = join(span_of(""), take_item(&at, ","));

        out->excluded[out->excluded_count++] = filter;
        err = filter != NULL ? 0 : -1;
    }
    return err;
}
