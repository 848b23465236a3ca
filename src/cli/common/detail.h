/* SPDX-License-Identifier: MIT */
/*
 * One thing with all that it has: lines for people, or an object of JSON.  In
 * the lines what it has not is left out, in JSON it is null.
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
    int is_begun; /* one is printed */
    int form;     /* how payloads are shown */
};

void detail_init(struct detail *d, const struct args *args);
/* Several may follow each other. */
void detail_begin(struct detail *d);
void detail_end(struct detail *d);

/* name: in JSON; with blanks for _ before a line. */
void detail_text(struct detail *d, const char *name, const char *text);
void detail_state(struct detail *d, const char *state);
void detail_number(struct detail *d, const char *name, int64_t n);
/* 0: it has none */
void detail_some(struct detail *d, const char *name, int64_t n);
void detail_time(struct detail *d, const char *name, int64_t ms);
void detail_flag(struct detail *d, const char *name, int is_true);
/* Text, or in hex what is none. */
void detail_bytes(struct detail *d, const char *name, const void *bytes,
    size_t len, int is_text);
/* The attributes of a message that the application set. */
void detail_message(struct detail *d, const struct postbag_row *row);
/* Last, and only if --payload asks for it. */
void detail_payload(struct detail *d, const void *bytes, size_t len);

#endif
