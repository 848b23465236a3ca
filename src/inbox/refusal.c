/* SPDX-License-Identifier: MIT */
/* See refusal.h. */
#include "inbox/refusal.h"

#include <string.h>

#include "base/utf8.h"
#include "inbox/event.h"

static void hash_frame(const struct postbag_frame *f, uint8_t out[SHA256_BYTES])
{
    const char *id = postbag__frame_property(f, "id");
    struct sha256 h;

    postbag__sha256_begin(&h);
    postbag__sha256_field(&h, f->topic, strlen(f->topic));
    postbag__sha256_field(&h, f->payload, f->payload_len);
    postbag__sha256_field(&h, f->correlation, f->correlation_len);
    postbag__sha256_field(&h, id, id == NULL ? 0 : strlen(id));
    postbag__sha256_end(&h, out);
}

/* A retained copy has no place in the order. */
void postbag__refusal_note(struct refusal *r, const struct postbag_frame *f)
{
    if (r->is_expected || f->retain)
        return;
    r->is_expected = 1;
    hash_frame(f, r->hash);
    postbag__printable(r->topic, sizeof(r->topic), f->topic);
}

/* Duplicates rightly come first if their PUBACKs were lost. */
int postbag__refusal_is_overtaken(
    struct refusal *r, const struct postbag_frame *f, int is_new)
{
    uint8_t hash[SHA256_BYTES];

    if (!r->is_expected)
        return 0;
    hash_frame(f, hash);
    if (memcmp(hash, r->hash, sizeof(hash)) == 0) {
        r->is_expected = 0;
        return 0;
    }
    if (!is_new || f->retain)
        return 0;
    r->is_expected = 0;
    return 1;
}
