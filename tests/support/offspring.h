/* SPDX-License-Identifier: MIT */
/*
 * Gives the test firmware two idle child processes, so that a test can check the
 * effects of what they inherit:
 * - The first child execs `sleep`, and dies with the firmware.
 * - The second child does not exec, so it keeps all inherited descriptors. It
 *   outlives the firmware until the test kills it.
 */
#ifndef POSTBAG_TEST_OFFSPRING_H
#define POSTBAG_TEST_OFFSPRING_H

/* Starts both children, and prints "exec PID" and "fork PID" on standard output. */
void offspring_make(void);

#endif
