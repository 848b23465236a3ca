/* SPDX-License-Identifier: MIT */
/*
 * Protects against a PIN lockout.  A PKCS#11 token or a TPM locks itself after a
 * few wrong PINs, and Postbag retries a failed connection for ever.  So once a key
 * has rejected a PIN or password, this process never tries that pair again.  Every
 * private key is loaded through this file.
 */
#include <stdlib.h>
#include <string.h>

#include "tls_state.h"

struct record {
    /* A hash of the PIN and the key's source (a URI, or a key file's contents). */
    unsigned char digest[SHA256_DIGEST_LENGTH];
    unsigned has_worked;
    /* The error with which the key rejected this PIN.  Its code is 0 if there was
     * no rejection. */
    struct postbag_fault rejection;
    struct record *next;
};

/* Held while a key is loaded, so that two connections cannot both try a wrong
 * PIN. */
static pthread_mutex_t guard_lock = PTHREAD_MUTEX_INITIALIZER;
static struct record *records;

static unsigned digest_of(const struct key_attempt *a, unsigned char *out)
{
    const char *pin = a->pin != NULL ? a->pin : "";
    /* OpenSSL's configuration may prefer a TPM for hashing.  Use the default
     * provider, so that the PIN is not sent to the TPM. */
    EVP_MD *sha256 = EVP_MD_fetch(NULL, "SHA256", "?provider=default");
    EVP_MD_CTX *md = EVP_MD_CTX_new();
    unsigned is_done = sha256 != NULL && md != NULL &&
                       EVP_DigestInit(md, sha256) == 1 &&
                       EVP_DigestUpdate(md, pin, strlen(pin) + 1) == 1 &&
                       EVP_DigestUpdate(md, a->source, a->source_len) == 1 &&
                       EVP_DigestFinal(md, out, NULL) == 1;
    EVP_MD_CTX_free(md);
    EVP_MD_free(sha256);
    return is_done;
}

/* Finds or creates the record for this key and PIN.  Returns NULL if memory runs
 * out.  The record is created before the key is loaded, so that recording a
 * rejection needs no memory. */
static struct record *record_of(const struct key_attempt *a)
{
    struct record fresh = {.next = records};
    if (!digest_of(a, fresh.digest))
        return NULL;
    for (struct record *r = records; r != NULL; r = r->next) {
        if (memcmp(r->digest, fresh.digest, sizeof(fresh.digest)) == 0)
            return r;
    }
    struct record *added = malloc(sizeof(*added));
    if (added != NULL) {
        *added = fresh;
        records = added;
    }
    return added;
}

static int load(struct key_attempt *a, struct postbag_fault *why)
{
    struct record *r = record_of(a);
    if (r == NULL)
        return postbag__paho_no_memory(why);
    if (r->rejection.code != POSTBAG_OK) {
        *why = r->rejection;
        return why->code;
    }
    a->has_worked = r->has_worked;
    int err = a->load(a, why);
    r->has_worked |= err == POSTBAG_OK;
    if (a->is_rejected)
        r->rejection = *why;
    return err;
}

int postbag__paho_key_load(struct key_attempt *a, struct postbag_fault *why)
{
    struct postbag_fault unused = {0};
    pthread_mutex_lock(&guard_lock);
    int err = load(a, why != NULL ? why : &unused);
    pthread_mutex_unlock(&guard_lock);
    return err;
}
