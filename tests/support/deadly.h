/* SPDX-License-Identifier: MIT */
/* Kills the process when it sends a message, like a crash in the transport. */
#ifndef POSTBAG_TEST_DEADLY_H
#define POSTBAG_TEST_DEADLY_H

#include "postbag/transport.h"

/*
 * Makes each later send to this topic raise SIGKILL. Only one transport per
 * process can be changed in this way. The topic is borrowed.
 */
void deadly_make(struct postbag_transport *t, const char *topic);

#endif
