/* SPDX-License-Identifier: MIT */
/* Compression of batches, with zlib. */
#include "linux_port.h"

#ifdef POSTBAG_WITH_ZLIB
#include <zlib.h>

int postbag__linux_deflate(
    void *ctx, const void *in, size_t len, void *out, size_t *out_len)
{
    uLongf size = *out_len;
    int result = compress(out, &size, in, len);

    (void)ctx;
    *out_len = size;
    if (result == Z_OK)
        return POSTBAG_OK;
    return result == Z_MEM_ERROR ? POSTBAG_ENOMEM : POSTBAG_ETOOBIG;
}
#endif
