/* SPDX-License-Identifier: MIT */
/* Copies public structs between the library and a program that may have been built
 * for another release.  These structs only ever grow at their end, so both sides
 * agree on the layout up to the smaller struct_size. */
#include "base/abi.h"

#include <string.h>

int postbag__adopt(void *to, size_t size, const void *from)
{
    const unsigned char *bytes = from;
    size_t theirs;

    memcpy(&theirs, from, sizeof(theirs));
    if (theirs <= sizeof(theirs))
        return POSTBAG_EVERSION;
    for (size_t i = size; i < theirs; i++)
        if (bytes[i] != 0)
            return POSTBAG_EVERSION;
    memset(to, 0, size);
    memcpy(to, from, theirs < size ? theirs : size);
    memcpy(to, &size, sizeof(size));
    return POSTBAG_OK;
}

int postbag__hand_out(void *to, const void *from, size_t size)
{
    size_t theirs;

    memcpy(&theirs, to, sizeof(theirs));
    if (theirs < sizeof(theirs) || theirs > size)
        return POSTBAG_EVERSION;
    postbag__hand_back(to, from, size);
    return POSTBAG_OK;
}

void postbag__hand_back(void *to, const void *from, size_t size)
{
    size_t theirs;

    memcpy(&theirs, to, sizeof(theirs));
    memcpy(to, from, theirs < size ? theirs : size);
    memcpy(to, &theirs, sizeof(theirs));
}
