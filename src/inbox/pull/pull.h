/* SPDX-License-Identifier: MIT */
/*
 * Lets an application fetch and finish commands itself, instead of registering
 * a handler.  The calls run on the application's connection and thread, and if
 * possible in its transaction.
 *
 *   pull.c  postbag_inbox_next, postbag_inbox_done and postbag_inbox_put_off
 *   add.c   postbag_inbox_add, which stores a command that did not come by MQTT
 *   fetches.c  records the fetches of pull.c
 *
 * The named functions are public, so postbag/inbox.h declares them.  The receiver and
 * the workers call nothing here.
 *
 * Fetching a command does not lock it.  Two processes may fetch the same command,
 * but only one of them can mark it done.
 */
#ifndef POSTBAG_SRC_INBOX_PULL_H
#define POSTBAG_SRC_INBOX_PULL_H

#include "postbag/inbox.h"

#endif
