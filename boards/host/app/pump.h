/* SPDX-License-Identifier: MIT */
/*
 * The action "dose", which runs a mock pump at most once for each command.
 *
 * The mock appends "on ID" and "off ID" to the file DB-pump.log. The demo's checker
 * compares that log with the replies.
 */
#ifndef DEMO_PUMP_H
#define DEMO_PUMP_H

#include "postbag/postbag.h"

/* Call this before postbag_start. `db_path` is borrowed until postbag_close. */
int pump_register(struct postbag *engine, char *db_path);

#endif
