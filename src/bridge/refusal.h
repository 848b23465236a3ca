/* SPDX-License-Identifier: MIT */
/* How the inbox shows a refusal by the local broker.  The command matches it. */
#ifndef POSTBAG_SRC_BRIDGE_REFUSAL_H
#define POSTBAG_SRC_BRIDGE_REFUSAL_H

/* The start of the row's error.  The reason follows. */
#define BRIDGE_REFUSED "the local broker refused it: "

#endif
