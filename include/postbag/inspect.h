/* SPDX-License-Identifier: MIT */
/*
 * Inspect: what a tool sees more closely, one command of the inbox, and what
 * the outbox dropped.  By an admin, with the rules and errors of admin.h.
 */
#ifndef POSTBAG_INSPECT_H
#define POSTBAG_INSPECT_H

#include "postbag/admin.h"

#ifdef __cplusplus
extern "C" {
#endif

/* One command with all that is stored of it.  Pointers are borrowed for the
 * call that hands it out. */
struct postbag_inbox_detail {
    struct postbag_inbox_row row;
    const void *payload; /* row.payload_len bytes; NULL: not stored any more */
    unsigned is_text;    /* it was stored as text */
    const char *content_type; /* NULL: none, as of those that follow */
    const char *headers;      /* JSON object of the user properties */
    int64_t key_version;      /* 0: none */
    const char *response_topic;
    const void *correlation; /* data for the reply */
    size_t correlation_len;
    const void *result; /* what the handler left for a redelivery to find */
    size_t result_len;
    unsigned result_is_text;
};

/**
 * Call back with a command, its payload included; by id with each of that name,
 * for every consumer and source, in order of arrival.
 * @param arrival  not 0: the command of this number, and id is not looked at
 * @param id       id_len bytes, as text or blob.  The inbox is read: its index
 *                 begins with the consumer.
 * @param each     must not use the admin; not 0 ends the walk
 * @return POSTBAG_OK, EINVAL (neither), EVERSION, ENOTFOUND (there is none), or
 *         what each returned
 * Blocks: on SQLite and in each.
 */
POSTBAG_API POSTBAG_CHECK int postbag_admin_inbox_show(struct postbag_admin *a,
    int64_t arrival, const void *id, size_t id_len,
    int (*each)(void *ctx, const struct postbag_inbox_detail *command),
    void *ctx);

/* What was dropped for one reason: the messages lo to hi of the log, or some
 * between them.  Texts are borrowed for the call. */
struct postbag_lost {
    const char *dest;
    const char *reason; /* ttl, limit, ...: see docs/database-format.md */
    int64_t lo;
    int64_t hi;
    int64_t messages; /* so many of them */
    int64_t bytes;    /* of their topics and payloads */
    unsigned exact;   /* 1: all of lo to hi; 0: a sum, with others between */
    int64_t at_ms;    /* wall clock of the last one */
};

/* Which entries of outbox_lost to list. */
struct postbag_lost_filter {
    size_t struct_size;
    const char *dest;   /* NULL: main */
    const char *reason; /* NULL: all */
    int64_t after_hi;   /* only those whose hi is above: for reading in pages */
    int64_t limit;      /* most entries; 0: all */
};

/**
 * Call back for what a destination dropped, in the order of hi.  The newest
 * 1000 are named, what is older is one sum for each reason.
 * @param each  must not use the admin; not 0 ends the walk
 * @return POSTBAG_OK, EINVAL, EVERSION, ENOTFOUND (no such destination), or
 *         what each returned
 * Blocks: on SQLite and in each.
 */
POSTBAG_API POSTBAG_CHECK int postbag_admin_lost_list(struct postbag_admin *a,
    const struct postbag_lost_filter *filter,
    int (*each)(void *ctx, const struct postbag_lost *lost), void *ctx);

#ifdef __cplusplus
}
#endif
#endif
