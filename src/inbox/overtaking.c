/* SPDX-License-Identifier: MIT */
/* See overtaking.h. */
#include "inbox/overtaking.h"

#include <string.h>

#include "base/utf8.h"
#include "inbox/identity/identity.h"

static void hash_frame(const struct postbag_frame *f, uint8_t out[SHA256_BYTES])
{
    struct sha256 h;

    postbag__sha256_begin(&h);
    postbag__sha256_field(&h, f->topic, strlen(f->topic));
    postbag__sha256_field(&h, f->payload, f->payload_len);
    postbag__sha256_field(&h, f->correlation, f->correlation_len);
    postbag__sha256_text(&h, postbag__frame_property(f, "id"));
    postbag__sha256_end(&h, out);
}

void postbag__overtaking_note_refused(
    struct refused_command *r, const struct postbag_frame *f)
{
    if (r->is_expected || f->retain)
        return;
    r->is_expected = 1;
    hash_frame(f, r->hash);
    postbag__printable(r->topic, sizeof(r->topic), f->topic);
}

int postbag__overtaking_note_stored(
    struct refused_command *r, const struct postbag_frame *f, int is_new)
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
