/* SPDX-License-Identifier: MIT */
/*
 * How much may wait: the limits in outbox_meta, and the triggers
 * outbox_limit_rows and outbox_limit_bytes, which hold every writer to them.
 */
#ifndef POSTBAG_SRC_LIMIT_STORE_H
#define POSTBAG_SRC_LIMIT_STORE_H

#include "db/db.h"

/* A third trigger for drop_oldest.  It only saves time, and stays after a
 * rollback.  0.3.0 would report it in `verify` if its name began with outbox_. */
#define POSTBAG__SKIP_TRIGGER "postbag_skip_urgent"

struct limits {
    uint32_t max_rows;  /* 0: any number */
    uint32_t max_bytes; /* 0: any number */
    int drop_oldest;    /* a full outbox drops bulk rows, and else refuses */
};

/* What options max_rows and max_bytes say where there shall be no limit; 0 is
 * what the database has. */
#define POSTBAG__NO_LIMIT 4000000000u

/* Option overflow; "": what the database has.  EINVAL: no such policy. */
POSTBAG_CHECK int postbag__overflow_parse(const char *name, struct limits *l);

/* Options become limits: what is not given stays.  In a transaction of its own;
 * writes nothing if all is so already.  Both outs are filled where it succeeds.
 * EINVAL: no such policy. */
struct limit_options {
    uint32_t max_rows, max_bytes;
    const char *overflow;
};
POSTBAG_CHECK int postbag__limits_take(struct db *db,
    const struct limit_options *options, struct limits *was,
    struct limits *now);

/* Set these and no others, likewise. */
POSTBAG_CHECK int postbag__limits_set(struct db *db, const struct limits *l);

enum limit_trigger { LIMIT_ROWS, LIMIT_BYTES, LIMIT_SKIP, LIMIT_TRIGGERS };
enum { LIMIT_TRIGGER_SIZE = 12000 };

/* Writes the statement that creates one of the triggers of drop_oldest.  Leaves
 * `sql` unchanged if these limits do not need that trigger. */
typedef void drop_trigger_fn(char sql[LIMIT_TRIGGER_SIZE],
    enum limit_trigger which, const struct limits *l);

/* Stores the limits and their triggers, in the caller's transaction. */
POSTBAG_CHECK int postbag__limits_write(
    struct db *db, const struct limits *l, drop_trigger_fn *drop_trigger);

/* As the database has them; 0 where it has none. */
POSTBAG_CHECK int postbag__limits_read(struct db *db, struct limits *out);

#endif
