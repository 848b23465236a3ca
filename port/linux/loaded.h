/* SPDX-License-Identifier: MIT */
/* Finds a shared library of the process, and keeps it loaded.  The functions are
 * inline, because the Paho transport is another library and needs them too. */
#ifndef POSTBAG_LINUX_LOADED_H
#define POSTBAG_LINUX_LOADED_H

#include <dlfcn.h>
#include <link.h>
#include <stdint.h>

/* A weak symbol lets a program link without -ldl even with a glibc older than 2.34. */
#pragma weak dlopen

struct search {
    uintptr_t address;
    const char *path;
};

static inline int search_object(
    struct dl_phdr_info *object, size_t size, void *arg)
{
    struct search *s = arg;
    (void)size;
    for (size_t i = 0; i < object->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &object->dlpi_phdr[i];
        if (segment->p_type == PT_LOAD &&
            s->address - object->dlpi_addr - segment->p_vaddr <
                segment->p_memsz)
            s->path = object->dlpi_name;
    }
    return 0;
}

/* Returns the path of the shared library that contains `address`, or "". */
static inline const char *path_of(uintptr_t address)
{
    struct search s = {address, ""};
    (void)dl_iterate_phdr(search_object, &s);
    return s.path;
}

/* Keeps that library loaded after dlclose, by opening it again with RTLD_NODELETE.
 * The linker flag -z nodelete would do the same, but every plugin that links
 * Postbag statically would have to set it. */
static inline void stay_loaded(uintptr_t address)
{
    const char *path = path_of(address);
    if (path[0] != '\0' && dlopen != NULL)
        (void)dlopen(path, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE);
}

#endif
