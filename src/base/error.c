/* SPDX-License-Identifier: MIT */
/* Texts and names of the error codes, generated from POSTBAG_ERROR_MAP. */
#include "base/error.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define CODE(name, value, text) value,
#define NAME(name, value, text) #name "\0"
#define TEXT(name, value, text) text "\0"

/* Returns the string for `code` from `words`, which holds consecutive strings: one
 * for each error code, and a last one for an unknown code. */
static const char *word_of(int code, const char *words)
{
    static const int16_t codes[] = {POSTBAG_OK, POSTBAG_ERROR_MAP(CODE)};

    for (size_t i = 0; i < sizeof(codes) / sizeof(codes[0]) && codes[i] != code;
         i++)
        words += strlen(words) + 1;
    return words;
}

const char *postbag_error_text(int code)
{
    static const char texts[] =
        "no error\0" POSTBAG_ERROR_MAP(TEXT) "unknown error";

    return word_of(code, texts);
}

const char *postbag_error_name(int code)
{
    static const char names[] = "OK\0" POSTBAG_ERROR_MAP(NAME) "?";

    return word_of(code, names);
}

const char *postbag_version(void)
{
    return POSTBAG_VERSION;
}

/* This thread's copy of the fault `of`.  There is none if `of` is NULL. */
static _Thread_local struct {
    const struct postbag_fault *of;
    struct postbag_fault copy;
} kept;

void postbag__fault_keep(
    const struct postbag_fault *of, const struct postbag_fault *value)
{
    if (value != NULL) {
        kept.of = of;
        kept.copy = *value;
    } else if (kept.of == of) {
        kept.of = NULL;
    }
}

const struct postbag_fault *postbag__fault_own(const struct postbag_fault *of)
{
    return kept.of == of ? &kept.copy : of;
}

int postbag__fail(struct postbag_fault *why, int code, const char *format, ...)
{
    va_list args;

    if (why == NULL)
        return code;
    postbag__fault_keep(why, NULL);
    why->code = code;
    why->cause = 0;
    /* The last byte of the text buffer marks a fault from an earlier transaction
     * (see postbag__fault_set_old).  Clear that mark. */
    why->text[sizeof(why->text) - 1] = '\0';
    va_start(args, format);
    (void)vsnprintf(why->text, sizeof(why->text), format, args);
    va_end(args);
    return code;
}

int postbag__fail_file(struct postbag_fault *why, int code, const char *what,
    const char *path, int errnum)
{
    char head[104];
    char tail[56] = "";
    size_t len = strlen(path);
    size_t room;

    if (why == NULL)
        return code;
    (void)snprintf(head, sizeof(head), "%.100s: ", what);
    if (errnum != 0) {
        /* strerror is thread-safe here, because the text of a known errno is a
         * constant. */
        /* NOLINTNEXTLINE(concurrency-mt-unsafe) */
        (void)snprintf(tail, sizeof(tail), ": %s", strerror(errnum));
    }
    room = sizeof(why->text) - 1 - strlen(head) - strlen(tail);
    if (len <= room) {
        (void)postbag__fail(why, code, "%s%s%s", head, path, tail);
    } else {
        path += len - (room - 3);
        /* Do not start inside a UTF-8 character. */
        while (((unsigned char)*path & 0xc0) == 0x80)
            path++;
        (void)postbag__fail(why, code, "%s...%s%s", head, path, tail);
    }
    why->cause = errnum;
    return code;
}

int postbag__pass(struct postbag_fault *why, const struct postbag_fault *from)
{
    postbag__fault_keep(why, NULL);
    if (why != NULL)
        *why = *from;
    return from->code;
}

/* Marks the fault as left over from an earlier failure.  The public struct has no
 * field for this flag.  So the flag is kept in the last byte of the text buffer,
 * after the terminating NUL. */
void postbag__fault_set_old(struct postbag_fault *fault)
{
    fault->text[sizeof(fault->text) - 2] = '\0';
    fault->text[sizeof(fault->text) - 1] = 1;
}

int postbag__fault_is_new(const struct postbag_fault *fault)
{
    return fault->code != POSTBAG_OK &&
           fault->text[sizeof(fault->text) - 1] == '\0';
}

void postbag__worst_note(struct worst *w, int err)
{
    int is_mild = w->err == POSTBAG_OK || w->err == POSTBAG_EBUSY;

    if (err == POSTBAG_EFENCED || (err < 0 && is_mild)) {
        w->err = err;
        w->kept = *w->last;
    }
}

int postbag__worst(const struct worst *w)
{
    if (w->err != POSTBAG_OK)
        *w->last = w->kept;
    return w->err;
}
