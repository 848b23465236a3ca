/* SPDX-License-Identifier: MIT */
/*
 * Starts two idle child processes of the test firmware. The first execs another
 * program, and dies with its parent. The second only forks, and keeps its
 * inherited descriptors until the test kills it.
 */
#ifndef POSTBAG_TEST_OFFSPRING_H
#define POSTBAG_TEST_OFFSPRING_H

/* Starts both children, and prints "exec PID" and "fork PID" on standard output. */
void offspring_make(void);

#endif
