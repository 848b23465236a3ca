/* SPDX-License-Identifier: MIT */
/* Prints what the user has to do after setup. */
#ifndef POSTBAG_CLI_SETUP_ADVICE_H
#define POSTBAG_CLI_SETUP_ADVICE_H

#include "setup/plan.h"

/* Print the lines for mosquitto's acl_file. */
void advice_acl(const struct plan *p);
/* If the environment names a proxy, print how to use it. */
void advice_proxy(const struct plan *p);
/* Print all advice: whether receipts are on, the lines for the broker's ACL, and
 * how to start the relay. */
void advice_all(const struct plan *p);

/* Prints how to deliver the messages that wait under the name `old`. */
void advice_old_name(const struct plan *p, const char *old);

#endif
