/* SPDX-License-Identifier: MIT */
/*
 * Checks that the Paho libraries in the process are usable.  Also keeps our own
 * library loaded after dlclose.
 *
 * Paho comes as four libraries, which export the same function names.  If a process
 * loads several, the first one's functions replace those of the others, even for
 * their internal calls.  That causes two problems:
 * - libpaho-mqtt3a, which lacks TLS, can replace all of libpaho-mqtt3as.
 * - The synchronous libraries, 3c and 3cs, can replace the MQTTProperties_*
 *   functions.  Those functions then allocate from the wrong library's heap.
 */
#include <dlfcn.h>
#include <stdio.h>
#include <string.h>
#include <sys/uio.h>

#include "loaded.h"
#include "paho_transport.h"

/* It is weak for the same reason as dlopen in loaded.h. */
#pragma weak dlsym

static pthread_once_t once = PTHREAD_ONCE_INIT;
static char warning[250];

static const char *name_of(uintptr_t address)
{
    const char *path = path_of(address);
    const char *slash = strrchr(path, '/');
    if (slash != NULL)
        return slash + 1;
    return path[0] != '\0' ? path : "the program";
}

static const char *async_library(void)
{
    return name_of((uintptr_t)MQTTAsync_setDisconnected);
}

static const char *properties_library(void)
{
    return name_of((uintptr_t)MQTTProperties_copy);
}

/* Writes the warning for a process that mixes two Paho libraries.
 *
 * The warning advises linking Paho's asynchronous library first, with
 * --no-as-needed.  That flag matters if a program links Postbag's shared libraries
 * and calls no function of the asynchronous library itself.  Without the flag, many
 * linkers drop the asynchronous library from the link line.  It is then loaded only
 * after the synchronous one. */
static void describe_mixture(void)
{
    if (strcmp(async_library(), properties_library()) != 0)
        (void)snprintf(warning, sizeof(warning),
            "%.32s replaces functions of %.32s, which can leak memory or crash "
            "with MQTT 5; link %.32s first, after -Wl,--no-as-needed",
            properties_library(), async_library(), async_library());
}

const char *postbag__paho_mixture_warning(void)
{
    (void)pthread_once(&once, describe_mixture);
    return warning[0] != '\0' ? warning : NULL;
}

int postbag__paho_libraries_check(
    const struct paho *t, struct postbag_fault *why)
{
    if (t->servers.is_tls && t->servers.has_direct && !postbag__paho_has_tls())
        return postbag__paho_refuse(why, POSTBAG_EINVAL,
            "uri: ssl:// needs libpaho-mqtt3as, but Paho's functions come from "
            "%s, which has no TLS; link libpaho-mqtt3as instead, or first",
            async_library());
    /* Refuse a mixture of two Paho libraries that would corrupt the heap.  If
     * async_library() defines Heap_get_info, it was built with heap tracking, and
     * so has its own allocator.  In a mixture, properties_library() replaces some
     * functions of async_library().  The replacements would call plain free() on
     * blocks that came from that allocator. */
    if (postbag__paho_is_v5(t) && postbag__paho_mixture_warning() != NULL &&
        Heap_get_info != NULL &&
        strcmp(name_of((uintptr_t)Heap_get_info), async_library()) == 0)
        return postbag__paho_refuse(why, POSTBAG_EINVAL,
            "%s replaces functions of %s, but has another allocator "
            "(PAHO_HIGH_PERFORMANCE); link %s first",
            properties_library(), async_library(), async_library());
    return POSTBAG_OK;
}

int postbag__paho_check_receiving(
    struct postbag_transport *base, struct postbag_fault *why)
{
    const char *version = postbag_paho_version(NULL);
    (void)base;
    if (strverscmp(version, "1.3.10") >= 0)
        return POSTBAG_OK;
    return postbag__paho_refuse(why, POSTBAG_EINVAL,
        "cannot subscribe: Paho %s acknowledges a message before it is stored, "
        "which loses commands; install Paho 1.3.12 or later, or build with "
        "port/dist/sdk",
        version);
}

writev_function *postbag__paho_find_writev(void)
{
    writev_function *found = writev;
    if (dlopen == NULL || dlsym == NULL ||
        strcmp(async_library(), name_of((uintptr_t)&once)) == 0)
        return found;
    void *symbol = dlsym(dlopen(NULL, RTLD_LAZY), "writev");
    memcpy(&found, &symbol, sizeof(found));
    return found;
}

void postbag__paho_stay_loaded(void)
{
    stay_loaded((uintptr_t)&once);
}
