/* SPDX-License-Identifier: MIT */
/* What setup leaves for the user to do. */
#ifndef POSTBAG_CLI_SETUP_ADVICE_H
#define POSTBAG_CLI_SETUP_ADVICE_H

#include "setup/plan.h"

/* The lines for mosquitto's acl_file. */
void advice_acl(const struct plan *p);
/* How far messages are safe, the ACL, and how to start the relay. */
void advice_all(const struct plan *p);

#endif
