/* SPDX-License-Identifier: MIT */
/*
 * Loads a key that is named by a pkcs11: URI (RFC 7512).  The URI is the value of
 * key_file, or is inside a PEM file.  The PIN is removed from the URI, because an
 * OpenSSL provider or engine may print the URI.
 */
#include <openssl/pem.h>
#include <stdlib.h>
#include <string.h>

#include "text.h"
#include "tls_state.h"

/* The PEM label of pkcs11-provider's key files.  Instead of a key, such a file
 * holds a DER sequence with two fields: a description and a pkcs11: URI. */
#define PEM_LABEL "PKCS#11 PROVIDER URI"

struct request {
    char *uri;         /* the pkcs11: URI without the PIN */
    char *attributes;  /* a copy of the URI, cut into pieces */
    size_t size;       /* the size of `uri`, and of `attributes` */
    struct bytes file; /* contents of the pin-source file */
    const char *pin;   /* the PIN, or NULL if there is none */
    /* Set if the URI comes from a PEM file.  This matters for the URI's module-*
     * attributes, which ask for a particular PKCS#11 library.  In a PEM file we
     * ignore them, as pkcs11-provider does.  Anywhere else, they make us refuse the
     * URI. */
    unsigned is_from_pem;
    unsigned is_check; /* the PIN file need not be readable yet */
};

static int refuse(struct postbag_fault *why, const char *what)
{
    return postbag__paho_refuse(why, POSTBAG_ELINK, "key_file: %s", what);
}

static int take_pin(
    struct request *r, char *attribute, struct postbag_fault *why)
{
    char *value = strchr(attribute, '=');
    if (value == NULL || !postbag__paho_percent_decode(value + 1))
        return refuse(why, "invalid percent-encoding in the PIN attribute");
    value++;
    if (text_prefix(attribute, strlen(attribute), "pin-value=") > 0) {
        r->pin = value;
        return POSTBAG_OK;
    }
    value += text_prefix(value, strlen(value), "file:");
    if (r->is_check) {
        const char *flaw = postbag__paho_type_flaw(value, 0);

        return flaw == NULL ? POSTBAG_OK
                            : postbag__paho_refuse(why, POSTBAG_ELINK,
                                  "key_file: pin-source: %s: %s", value, flaw);
    }
    postbag__paho_bytes_free(&r->file);
    int err =
        postbag__paho_secret_read(&r->file, "key_file: pin-source", value, why);
    r->pin = (const char *)r->file.data;
    return err;
}

/* Copies the URI to r->uri without its PIN attributes, and sets r->pin from those
 * attributes.  The copy uses ';' between all attributes, even where the original
 * has '?' or '&'.  libp11's OpenSSL engine accepts that form. */
static int parse(struct request *r, const char *uri, struct postbag_fault *why)
{
    r->size = strlen(uri) + 1;
    r->attributes = strdup(uri);
    r->uri = calloc(1, r->size);
    if (r->attributes == NULL || r->uri == NULL)
        return postbag__paho_no_memory(why);
    char *start = stpcpy(r->uri, "pkcs11:");
    char *end = start;
    char *rest = r->attributes + strlen(r->uri);
    int err = POSTBAG_OK;
    while (rest != NULL && err == POSTBAG_OK) {
        char *attribute = strsep(&rest, ";?&");
        size_t len = strlen(attribute);
        if (text_prefix(attribute, len, "pin-value=") > 0 ||
            text_prefix(attribute, len, "pin-source=") > 0)
            err = take_pin(r, attribute, why);
        else if (len > 0 && text_prefix(attribute, len, "module-") == 0)
            end = stpcpy(stpcpy(end, end > start ? ";" : ""), attribute);
        else if (len > 0 && !r->is_from_pem)
            err = refuse(why, "choose the module in openssl.cnf or with "
                              "PKCS11_MODULE_PATH, not in the URI");
    }
    return err;
}

static void clear(struct request *r)
{
    if (r->attributes != NULL)
        explicit_bzero(r->attributes, r->size);
    free(r->attributes);
    free(r->uri);
    postbag__paho_bytes_free(&r->file);
}

static int load(EVP_PKEY **out, struct request *r, const char *uri,
    struct postbag_fault *why)
{
    int err = parse(r, uri, why);
    if (err == POSTBAG_OK) {
        struct key_attempt a = {.load = postbag__paho_token_load,
            .source = r->uri,
            .source_len = strlen(r->uri),
            .pin = r->pin};
        err = postbag__paho_key_load(&a, why);
        *out = a.key;
    }
    clear(r);
    return err;
}

int postbag__paho_pkcs11_has_flaw(const char *uri, struct postbag_fault *why)
{
    struct request r = {.is_check = 1};
    int err = parse(&r, uri, why);
    clear(&r);
    return err == POSTBAG_ELINK;
}

int postbag__paho_pkcs11_load(
    EVP_PKEY **out, const char *uri, const char *pin, struct postbag_fault *why)
{
    struct request r = {.pin = pin};
    return load(out, &r, uri, why);
}

/* Returns a copy of the URI in the file's DER sequence, or NULL. */
static char *uri_in(const unsigned char *der, long len)
{
    char *uri = NULL;
    ASN1_SEQUENCE_ANY *fields = d2i_ASN1_SEQUENCE_ANY(NULL, &der, len);
    const ASN1_TYPE *field = sk_ASN1_TYPE_value(fields, 1);
    if (field != NULL && ASN1_TYPE_get(field) == V_ASN1_UTF8STRING)
        uri = strndup(
            (const char *)ASN1_STRING_get0_data(field->value.utf8string),
            (size_t)ASN1_STRING_length(field->value.utf8string));
    sk_ASN1_TYPE_pop_free(fields, ASN1_TYPE_free);
    return uri;
}

/* Loads the key if the PEM file holds a pkcs11: URI, and otherwise does nothing.
 * OpenSSL could decode such a file itself, but it would log in to the token several
 * times per attempt, which soon locks the token if the PIN is wrong. */
int postbag__paho_pkcs11_load_pem(EVP_PKEY **out, const struct bytes *file,
    const char *pin, struct postbag_fault *why)
{
    static char no_password[] =
        ""; /* if this were NULL, OpenSSL might prompt on the terminal */
    struct request r = {.pin = pin, .is_from_pem = 1};
    unsigned char *der = NULL;
    long len = 0;
    char *uri = NULL;
    if (strstr((const char *)file->data, "-----BEGIN " PEM_LABEL) == NULL)
        return POSTBAG_OK;
    BIO *bio = BIO_new_mem_buf(file->data, (int)file->len);
    if (bio != NULL && PEM_bytes_read_bio(&der, &len, NULL, PEM_LABEL, bio,
                           NULL, no_password) == 1)
        uri = uri_in(der, len);
    BIO_free(bio);
    OPENSSL_clear_free(der, (size_t)len);
    int err = text_is_pkcs11(uri)
                  ? load(out, &r, uri, why)
                  : refuse(why, "its " PEM_LABEL " holds no pkcs11: URI");
    postbag__paho_secret_free(uri);
    return err;
}
