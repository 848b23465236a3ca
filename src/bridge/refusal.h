/* SPDX-License-Identifier: MIT */
/* The error text of an inbox row that the local broker has refused.  The `postbag`
 * command recognizes such rows by this text. */
#ifndef POSTBAG_SRC_BRIDGE_REFUSAL_H
#define POSTBAG_SRC_BRIDGE_REFUSAL_H

/* The start of the row's error.  The reason follows. */
#define BRIDGE_REFUSED "the local broker refused it: "

#endif
