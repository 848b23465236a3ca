/* SPDX-License-Identifier: MIT */
/*
 * The half of the inbound direction that needs the inbox: it receives commands
 * and steps the session.  The engine reaches it only through struct
 * inbound_ops, so a program without consumers does not link it.
 */
#ifndef POSTBAG_SRC_RECEPTION_H
#define POSTBAG_SRC_RECEPTION_H

#include "engine/inbound.h"

/* Sets in->ops, which enables the inbox.  Call it before a consumer is added. */
void postbag__reception_install(struct inbound *in);

#endif
