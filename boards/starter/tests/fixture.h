/* SPDX-License-Identifier: MIT */
/* Gives each test a writer on a new database in memory, as *state.  Nothing is
 * sent, so the messages stay in the table outbox. */
#ifndef FIRMWARE_FIXTURE_H
#define FIRMWARE_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka needs the headers above. */
#include <cmocka.h>

#include "db.h"

#define TEST(f) cmocka_unit_test_setup_teardown(f, fixture_open, fixture_close)

int fixture_open(void **state);
int fixture_close(void **state);

/* Returns a statement's first value, or "".  It is valid until the next query. */
const char *query(struct postbag_writer *w, const char *sql);

/* Returns the newest message or reply as "TOPIC PAYLOAD", or "". */
const char *last_message(struct postbag_writer *w);

/* Handles a command as Postbag does: it commits only after POSTBAG_DONE.  The reply
 * goes to gw/gw1/res/test.  A test's commands have the ids 1, 2 and so on, and
 * expire in an hour. */
enum postbag_outcome command(
    struct postbag_writer *w, const char *name, const char *payload);

/* Makes every further put fail, as a full outbox would. */
void refuse_messages(struct postbag_writer *w);

#endif
