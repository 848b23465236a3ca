/* SPDX-License-Identifier: MIT */
/*
 * The part of the inbound side that depends on the inbox: it receives commands and
 * runs the steps of their MQTT session.  The engine calls it only through struct
 * inbound_ops, so a program without consumers does not link it.
 */
#ifndef POSTBAG_SRC_RECEPTION_H
#define POSTBAG_SRC_RECEPTION_H

#include "engine/inbound.h"

/* Sets in->ops, which enables the inbox.  Call it before a consumer is added. */
void postbag__reception_install(struct inbound *in);

#endif
