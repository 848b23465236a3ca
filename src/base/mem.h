/* SPDX-License-Identifier: MIT */
/* The core allocates memory only through these functions. */
#ifndef POSTBAG_SRC_MEM_H
#define POSTBAG_SRC_MEM_H

#include <stddef.h>

/* Returns zeroed memory, or NULL if allocation fails. */
void *postbag__alloc(size_t size);
/* Like realloc: after a failure the old block stays valid. */
void *postbag__resize(void *ptr, size_t size);
void postbag__free(void *ptr);
/* Returns a copy of `text`.  Returns NULL if `text` is NULL or memory runs out. */
char *postbag__copy(const char *text);

#endif
