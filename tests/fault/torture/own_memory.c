/* SPDX-License-Identifier: MIT */
/* ctest: prove slow_asan */
/*
 * Tests how Postbag copes when it runs out of memory. Each trial makes a chosen
 * allocation fail in the library, its ports or its transport.
 *
 * The linker wraps libc's allocation functions, but only in statically linked code.
 * SQLite and Paho are shared libraries, so their allocations do not fail.
 */
#include <stdlib.h>
#include <string.h>

#include "torture.h"

void *__real_malloc(size_t size);
void *__real_calloc(size_t count, size_t size);
void *__real_realloc(void *block, size_t size);
char *__real_strdup(const char *text);
void *__wrap_malloc(size_t size);
void *__wrap_calloc(size_t count, size_t size);
void *__wrap_realloc(void *block, size_t size);
char *__wrap_strdup(const char *text);

static int fails(void)
{
    return injector_check(FAULT_OWN_MEMORY, 0) != 0;
}

void *__wrap_malloc(size_t size)
{
    return fails() ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size)
{
    return fails() ? NULL : __real_calloc(count, size);
}

void *__wrap_realloc(void *block, size_t size)
{
    return fails() ? NULL : __real_realloc(block, size);
}

char *__wrap_strdup(const char *text)
{
    return fails() ? NULL : __real_strdup(text);
}

int main(int argc, char **argv)
{
    static const struct fault_spec fault_specs[] = {{.name = "our memory",
        .group = FAULT_OWN_MEMORY,
        .code = 1,
        .expect = POSTBAG_ENOMEM}};

    (void)argc;
    return torture_main(argv + 1, "F17_own_memory", fault_specs, 1);
}
