/* SPDX-License-Identifier: MIT */
/* Fetches commands of the consumer "app" from the inbox. This imitates firmware
 * that polls for commands instead of registering a handler. */
#ifndef POSTBAG_TEST_PULL_ONE_H
#define POSTBAG_TEST_PULL_ONE_H

#include "postbag/port.h"
#include "postbag/postbag.h"

/*
 * Fetches one command from the inbox, runs the handler and marks the command done,
 * all in one transaction of `w`. Between these stages it calls the port's `hook`
 * with a name that starts with "handle.", so that a test can crash the process
 * there.
 *
 * An error means that no command is due, that the transaction was rolled back, or
 * that its outcome is unknown. In each case, call this function again.
 */
int pull_one(const struct postbag_port *port, struct postbag_writer *w,
    postbag_handler handler, void *ctx);

#endif
