/* SPDX-License-Identifier: MIT */
/* Kills the process when it sends a message, like a crash in the transport. */
#ifndef POSTBAG_TEST_DEADLY_H
#define POSTBAG_TEST_DEADLY_H

#include "postbag/transport.h"

/*
 * Changes the transport so that each later send to `topic` raises SIGKILL. Only one
 * transport per process can be changed in this way. The string `topic` is not
 * copied, so it must stay valid.
 */
void deadly_make(struct postbag_transport *t, const char *topic);

#endif
