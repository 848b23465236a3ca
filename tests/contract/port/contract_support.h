/* SPDX-License-Identifier: MIT */
/* Helpers for the port tests: the port under test, a folder for each test,
 * deadlines, threads and child processes. */
#ifndef POSTBAG_CONTRACT_SUPPORT_H
#define POSTBAG_CONTRACT_SUPPORT_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "../../support/cases.h"
#include "postbag/port.h"
#include "postbag/postbag.h"

/* Longest wait for something that must happen. */
#define PATIENCE_MS 20000
/* How long to wait to conclude that an event does not happen. */
#define QUIET_MS 60

/* The port under test.  It is set before the tests run. */
extern const struct postbag_port *port;

/* An empty folder, removed after the test. */
struct folder {
    char path[64];
    char file[PATH_MAX]; /* the path that in_folder returned last */
};

int folder_setup(void **state);
int folder_teardown(void **state);
/* Returns the path of the file `name` in the folder.  The result is valid until
   the next call. */
const char *in_folder(struct folder *f, const char *name);
/* Counts the folder's entries, without "." and "..". */
unsigned count_entries(const struct folder *f);

int64_t now_us(void);
int64_t in_ms(int64_t ms);

void write_file(const char *path, const char *text);
/* Writes the file from a child process, and waits for that child. */
void write_file_elsewhere(const char *path, const char *text);
/* Waits for a child.  Returns its exit status, or the negated number of the
   signal that killed it. */
int reap(pid_t child);

/* Blocks the calling child process until the test kills it.  If the test fails
   before that, an alarm ends the child. */
_Noreturn void stay(void);

/* Skips the test if the port has no threads. */
void need_threads(void);
struct postbag_thread *start(void (*run)(void *), void *arg);
void join(struct postbag_thread *t);

#endif
