/* SPDX-License-Identifier: MIT */
/*
 * A fast SQLite allocator for programs that open millions of databases. It keeps a
 * free list per block size and is not thread-safe. It would hide errors from
 * AddressSanitizer, so those builds do not install it.
 */
#ifndef POSTBAG_TESTS_QUICK_HEAP_H
#define POSTBAG_TESTS_QUICK_HEAP_H

/* Call this before SQLite is initialized. Returns SQLite's result code. */
int quick_heap_install(void);

#endif
