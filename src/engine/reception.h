/* SPDX-License-Identifier: MIT */
/*
 * Receives commands into the inbox, and runs the steps of the MQTT session that
 * brings them.  The engine calls this code only through struct inbound_ops, so
 * that a program without consumers need not link it.
 */
#ifndef POSTBAG_SRC_RECEPTION_H
#define POSTBAG_SRC_RECEPTION_H

#include "engine/inbound.h"

/* Sets in->ops, which enables the inbox.  Call it before a consumer is added. */
void postbag__reception_install(struct inbound *in);

#endif
