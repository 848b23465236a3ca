/* SPDX-License-Identifier: MIT */
/* See detail.h. */
#include "common/detail.h"

#include <string.h>

void detail_init(struct detail *d, const struct args *args)
{
    *d = (struct detail){
        .json = {.to = stdout, .is_first = 1},
        .is_json = args->format != FORMAT_TABLE,
        .has_color = out_has_color(args),
        .payload_form = args->payload,
    };
}

void detail_begin(struct detail *d)
{
    if (d->is_json) {
        d->json.is_first = 1;
        json_open(&d->json, NULL, '{');
    } else if (d->is_begun) {
        (void)fputc('\n', stdout);
    }
    d->is_begun = 1;
}

void detail_end(struct detail *d)
{
    if (d->is_json)
        json_end(&d->json, '}');
}

/* ---- fields ------------------------------------------------------------ */

static void put_name(const char *name)
{
    char label[16];
    size_t n = 0;

    for (; n < sizeof(label) - 1 && name[n] != '\0'; n++)
        label[n] = (char)(name[n] == '_' ? ' ' : name[n]);
    label[n] = '\0';
    (void)printf("%-15s ", label);
}

void detail_text(struct detail *d, const char *name, const char *text)
{
    if (d->is_json) {
        json_text(&d->json, name, text);
    } else if (text != NULL) {
        put_name(name);
        out_line(stdout, "%s", text);
    }
}

void detail_state(struct detail *d, const char *state)
{
    if (d->is_json) {
        json_text(&d->json, "state", state);
        return;
    }
    put_name("state");
    (void)fputs(out_color(d->has_color, state), stdout);
    out_plain(stdout, state, strlen(state));
    (void)printf("%s\n", out_color_end(d->has_color));
}

void detail_number(struct detail *d, const char *name, int64_t n)
{
    if (d->is_json) {
        json_number(&d->json, name, n);
        return;
    }
    put_name(name);
    out_line(stdout, "%jd", n);
}

void detail_some(struct detail *d, const char *name, int64_t n)
{
    if (n != 0)
        detail_number(d, name, n);
    else
        detail_text(d, name, NULL);
}

void detail_time(struct detail *d, const char *name, int64_t ms)
{
    if (d->is_json)
        json_time(&d->json, name, ms);
    else if (ms != 0)
        detail_text(d, name, AS_TIME(ms));
}

void detail_flag(struct detail *d, const char *name, int is_true)
{
    if (d->is_json)
        json_bool(&d->json, name, is_true);
    else if (is_true)
        detail_text(d, name, "yes");
}

void detail_bytes(struct detail *d, const char *name, const void *bytes,
    size_t len, int is_text)
{
    if (bytes == NULL) {
        detail_text(d, name, NULL);
    } else if (d->is_json && is_text) {
        json_text_n(&d->json, name, bytes, len);
    } else if (d->is_json) {
        json_bytes(&d->json, name, hex_print, bytes, len);
    } else {
        put_name(name);
        if (is_text)
            out_plain(stdout, bytes, len);
        else
            hex_print(stdout, bytes, len);
        (void)fputc('\n', stdout);
    }
}

void detail_message(struct detail *d, const struct postbag_row *row)
{
    detail_text(d, "topic", row->topic);
    detail_text(d, "key", row->key);
    detail_some(d, "key_version", row->key_version);
    detail_number(d, "priority", row->priority);
    detail_text(d, "type", row->type);
    detail_text(d, "content_type", row->content_type);
    detail_text(d, "headers", row->headers);
    detail_flag(d, "retain", row->retain != 0);
    detail_some(d, "ttl_ms", row->ttl_ms);
    detail_time(d, "created", row->created_ms);
}

/* ---- the payload ------------------------------------------------------- */

/* Keep the payload's newlines, and escape all other control characters. */
static void put_lines(const char *text, size_t len)
{
    while (len > 0) {
        const char *end = memchr(text, '\n', len);
        size_t n = end == NULL ? len : (size_t)(end - text);

        out_plain(stdout, text, n);
        (void)fputc('\n', stdout);
        n += end != NULL;
        text += n;
        len -= n;
    }
}

void detail_payload(struct detail *d, const void *bytes, size_t len)
{
    if (d->payload_form == NULL)
        return;
    int is_text = strcmp(d->payload_form, "text") == 0;
    void (*print)(FILE *, const void *, size_t) =
        strcmp(d->payload_form, "hex") == 0 ? hex_print : base64_print;

    if (d->is_json && is_text) {
        json_text_n(&d->json, "payload", bytes == NULL ? "" : bytes, len);
    } else if (d->is_json) {
        json_bytes(&d->json, "payload", print, bytes, len);
    } else if (is_text) {
        (void)fputc('\n', stdout);
        put_lines(bytes, len);
    } else {
        (void)fputc('\n', stdout);
        print(stdout, bytes, len);
        (void)fputc('\n', stdout);
    }
}
