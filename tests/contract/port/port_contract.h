/* SPDX-License-Identifier: MIT */
/*
 * The contract suite checks the promises of include/postbag/port.h, as far as a
 * program can.  It works with any port, but needs a POSIX system.
 */
#ifndef POSTBAG_PORT_CONTRACT_H
#define POSTBAG_PORT_CONTRACT_H

#include "postbag/port.h"

/* Runs the whole suite, with a folder in /tmp for each test that needs one.
   Returns the number of failed tests. */
int port_contract_run(const struct postbag_port *under_test);

#endif
