/* SPDX-License-Identifier: MIT */
/*
 * A resolver that the test controls.  Its getaddrinfo replaces libc's, for the
 * program and for Paho.  It resolves names that end in ".test" and passes all
 * others to libc.
 */
#ifndef POSTBAG_TEST_FAKE_RESOLVER_H
#define POSTBAG_TEST_FAKE_RESOLVER_H

/* From now on, lookups return these addresses at once.  NULL ends the list. */
void resolver_answer_with(const char *const addresses[]);
/* From now on, lookups fail with this getaddrinfo error. */
void resolver_fail_with(int error);
/* From now on, lookups block until resolver_release. */
void resolver_hang(void);
void resolver_release(void);

/* Counts the lookups since the last resolver_answer_with or
   resolver_fail_with. */
unsigned resolver_calls(void);
/* Counts the lookups that have not returned yet. */
unsigned resolver_inside(void);
/* Waits up to 10 s for `count` lookups.  Returns 1 on success. */
int resolver_wait_calls(unsigned count);
/* Returns whether every lookup ran in a thread that had SIGTERM blocked. */
int resolver_was_shielded(void);

#endif
