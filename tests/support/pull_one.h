/* SPDX-License-Identifier: MIT */
/* Pulls commands of consumer "app" as firmware does. */
#ifndef POSTBAG_TEST_PULL_ONE_H
#define POSTBAG_TEST_PULL_ONE_H

#include "postbag/port.h"
#include "postbag/postbag.h"

/*
 * Pulls one command, runs the handler and marks the command done, all in one
 * transaction of w. Calls the port's hook at the "handle.*" points. An error
 * means that no command is due, that the transaction was rolled back, or that
 * its outcome is unknown. In each case, call again.
 */
int pull_one(const struct postbag_port *port, struct postbag_writer *w,
    postbag_handler handler, void *ctx);

#endif
