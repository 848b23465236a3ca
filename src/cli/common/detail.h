/* SPDX-License-Identifier: MIT */
/*
 * Prints all fields of one record, as lines or as a JSON object.  An absent
 * field has no line, and is null in JSON.
 */
#ifndef POSTBAG_CLI_DETAIL_H
#define POSTBAG_CLI_DETAIL_H

#include <stddef.h>
#include <stdint.h>

#include "common/args.h"
#include "common/out.h"
#include "postbag/admin.h"

struct detail {
    struct json json;
    int is_json, has_color;
    int is_begun; /* a record has been printed */
    /* The value of --payload: "text", "hex" or "base64".  If NULL, the payload
     * is not printed. */
    const char *payload_form;
};

void detail_init(struct detail *d, const struct args *args);
/* Begin and end a record.  Several records may follow each other. */
void detail_begin(struct detail *d);
void detail_end(struct detail *d);

/* Print one field.  `name` is its JSON key.  In text output, `name` is the
 * line's label, with a space for each "_". */
void detail_text(struct detail *d, const char *name, const char *text);
void detail_state(struct detail *d, const char *state);
void detail_number(struct detail *d, const char *name, int64_t n);
/* Like detail_number, but 0 means that the field is absent. */
void detail_some(struct detail *d, const char *name, int64_t n);
void detail_time(struct detail *d, const char *name, int64_t ms);
void detail_flag(struct detail *d, const char *name, int is_true);
/* Print the bytes as text if is_text is set, and otherwise in hex. */
void detail_bytes(struct detail *d, const char *name, const void *bytes,
    size_t len, int is_text);
/* Print the fields that the application sets in a message, such as topic and
 * key. */
void detail_message(struct detail *d, const struct postbag_row *row);
/* Print the payload if --payload asks for it.  This must be the last field. */
void detail_payload(struct detail *d, const void *bytes, size_t len);

#endif
