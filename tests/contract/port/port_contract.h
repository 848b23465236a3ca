/* SPDX-License-Identifier: MIT */
/*
 * Tests that check a port against the promises of include/postbag/port.h, as far
 * as a program can.  They work with any port, but need a POSIX system.
 */
#ifndef POSTBAG_PORT_CONTRACT_H
#define POSTBAG_PORT_CONTRACT_H

#include "postbag/port.h"

/* Runs the whole suite, with a folder in /tmp for each test that needs one.
   Returns the number of failed tests. */
int port_contract_run(const struct postbag_port *under_test);

#endif
