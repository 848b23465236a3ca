/* SPDX-License-Identifier: MIT */
/*
 * Parses a test program's command-line options of the form key=value. The keys
 * are the field names of postbag_config and postbag_paho_config, and any that
 * the program adds.
 */
#ifndef POSTBAG_TEST_WORDS_H
#define POSTBAG_TEST_WORDS_H

#include <stddef.h>
#include <stdint.h>

#include "postbag/paho.h"
#include "postbag/postbag.h"

struct word_option {
    const char *name;
    size_t at; /* the offset of the option's field in its struct */
    int is_text;
};

#define WORD_U32(type, field) \
    { \
#field, offsetof(type, field), 0 \
    }
#define WORD_TEXT(type, field) \
    { \
#field, offsetof(type, field), 1 \
    }

/* The tables of options for Postbag's two configuration structs. Each table ends
 * with a NULL name. */
extern const struct word_option words_engine[]; /* struct postbag_config */
extern const struct word_option words_paho[];   /* struct postbag_paho_config */

/*
 * Sets the field of *into that "key=value" names. A string value is borrowed
 * from `word`. Returns 1, or 0 if the table has no such key.
 */
int words_set(void *into, const struct word_option table[], const char *word);

#endif
