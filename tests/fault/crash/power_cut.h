/* SPDX-License-Identifier: MIT */
/*
 * Tests whether a database survives a power cut at any moment of a scenario.
 *
 * The scenario runs on an in-memory disk (memdisk.h). Before each change to a file,
 * the test checks the disk contents, or "images", that a power cut could leave. The
 * images differ in which unsynced writes survive:
 *
 * - none of them
 * - all of them
 * - all of them, but the last one is torn
 * - a random subset
 *
 * To save time, an image that stays the same over several moments is checked only
 * at the last of them. That check is the strictest, because the most data must be
 * durable by then.
 *
 *     POSTBAG_SEED=N    sets the seed of the first scenario
 *     POSTBAG_FULL=1    runs more scenarios, with all page sizes
 *     POSTBAG_PROVE=1   runs many more scenarios
 */
#ifndef POSTBAG_TESTS_POWER_CUT_H
#define POSTBAG_TESTS_POWER_CUT_H

#include <stdint.h>

#include "memdisk.h"
#include "sim_port.h"
#include "unit.h"

struct sqlite3;

/* The result of checking a disk image. */
enum finding {
    SOUND,
    DAMAGED,   /* the image fails SQLite's or Postbag's integrity check */
    LOST,      /* data that had to be durable is missing */
    PHANTOM,   /* a message was sent, but its transaction was undone */
    APART,     /* only a part of an atomic change is present */
    RENAMED,   /* a message has changed its id */
    FORGOTTEN, /* the next relay fails to send a message */
    DISORDER,  /* the next relay sends a key's messages out of order */
    REPEATED,  /* redelivered commands do not take effect exactly once */
    FINDINGS
};

/* Flags that select the slow checks of a disk image. CUT_VERIFY runs Postbag's
 * verification. CUT_RESUME resumes work on the image, as after a reboot.
 * CUT_VERIFY_AFTER verifies the image after that work. */
enum { CUT_VERIFY = 1, CUT_RESUME = 2, CUT_VERIFY_AFTER = 4 };

struct power_cut {
    /* Set by the caller: */
    uint64_t seed;
    enum finding (*look)(void *ctx, unsigned depth);
    void *ctx;
    /* Images with a torn write or with a subset of the writes are random. This is
     * how many of each kind are checked at each moment. 0 counts as 1. */
    unsigned draws;
    /* Continue after a failed check. Negative controls set this. */
    int continue_on_failure;
    /* State of the scenario: */
    struct memdisk *disk, *left;
    unsigned page_size; /* selected by the seed */
    uint64_t images, found[FINDINGS];
    enum finding first;
    /* The scenario increments this whenever more data must survive a power cut.
     * The image in which all unsynced writes are lost must then be checked
     * again. */
    unsigned promises;
    /* The value of `promises` at the last check, to detect an increment. */
    unsigned seen;
};

/* Call this once, before any other use of SQLite. */
void power_cut_install(void);

/* ---- one run of a scenario ---- */

/* Creates two empty disks: c->disk for the scenario, and c->left for the image
 * that a power cut leaves. */
void power_cut_begin(struct power_cut *c);
/* Makes the disk's current content durable, and starts checking. From then on,
 * before each change to a file, the test checks the images that a power cut could
 * leave. All files must be closed when this is called. */
void power_cut_watch(struct power_cut *c);
/* Checks the images that a power cut would leave now, and then stops checking. */
void power_cut_pause(struct power_cut *c);
/* Resumes the checks that power_cut_pause has stopped. A scenario can use the
 * two calls to leave a long setup unchecked. */
void power_cut_resume(struct power_cut *c);
void power_cut_end(struct power_cut *c);
/* Returns the path of the database on `disk`. The string is valid until the next
 * call. */
const char *power_cut_file(const struct memdisk *disk);
/* Sets up a port that uses no real files. Every lock file is free, and Postbag's
 * "-witness" file beside the database is not used. */
void power_cut_port(struct sim_port *sim, uint8_t boot);

/* ---- a database that may be damaged ---- */

/* Runs a query for one number and returns that number. If the query fails or gives
 * no row, sets *is_bad and returns -1. */
int64_t power_cut_get(struct sqlite3 *db, int *is_bad, const char *sql);
/* Runs SQLite's integrity check. */
int power_cut_is_sound(struct sqlite3 *db);
/* Runs Postbag's own verification and prints its findings. */
int power_cut_is_verified(const char *path);

/* ---- runs with many seeds ---- */

/* A test scenario. Each call runs the scenario once. It leaves in *c the number of
 * checked disk images and their findings. On entry, only c->seed and
 * c->continue_on_failure are set. */
typedef void (*power_cut_scenario)(struct power_cut *c);

/*
 * Runs the scenario with many seeds, and fails unless every disk image is SOUND.
 * `row` names the result in the report of tests/prove.
 *
 * `share` sets how long the test runs. The power-cut tests together must check a
 * fixed number of images, and this test checks `share` percent of them.
 */
void power_cut_prove(const char *row, power_cut_scenario play, unsigned share);
/* Runs a negative control: a scenario with a deliberate bug. At least one image
 * must have the finding `expected`, or the test fails. Pass FINDINGS to accept
 * any finding other than SOUND. */
void power_cut_control(const char *row, const char *name,
    power_cut_scenario play, enum finding expected);

#endif
