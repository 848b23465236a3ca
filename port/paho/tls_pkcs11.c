/* SPDX-License-Identifier: MIT */
/*
 * A private key in a PKCS#11 token, through libp11's OpenSSL engine.
 *
 * A token locks itself after a few wrong PINs, and the core retries for ever.
 * So a PIN that was rejected is never presented again by this process.  The PIN
 * is taken out of the URI, which the engine may print.
 */
#define OPENSSL_SUPPRESS_DEPRECATED /* Debian 12 has no PKCS#11 provider */
#include <openssl/engine.h>
#include <openssl/err.h>
#include <openssl/sha.h>
#include <openssl/ui.h>
#include <stdlib.h>
#include <string.h>

#include "text.h"
#include "tls_state.h"

/* The return values of PKCS#11 from CKR_PIN_INCORRECT to CKR_PIN_LOCKED. */
#define FIRST_PIN_ERROR 0xA0
#define PIN_LOCKED 0xA4

struct request {
    char *uri;         /* without the PIN */
    char *attributes;  /* a copy of key_file, cut into pieces */
    size_t size;       /* of both */
    struct bytes file; /* of pin-source */
    const char *pin;   /* NULL: none */
};

struct rejection {
    unsigned char digest[SHA256_DIGEST_LENGTH]; /* of the URI and the PIN */
    unsigned is_locked;
    struct rejection *next;
};

static pthread_mutex_t engine_lock = PTHREAD_MUTEX_INITIALIZER; /* guards: */
static struct rejection *rejections;
static unsigned is_kept; /* the engine stays initialized */

static int refuse(struct postbag_fault *why, const char *what)
{
    return postbag__paho_refuse(why, POSTBAG_ELINK, "key_file: %s", what);
}

/* ---- the URI ------------------------------------------------------------- */

static int take_pin(
    struct request *r, char *attribute, struct postbag_fault *why)
{
    char *value = strchr(attribute, '=');
    if (value == NULL || !postbag__paho_percent_decode(++value))
        return refuse(why, "invalid percent-encoding in the PIN attribute");
    if (text_prefix(attribute, strlen(attribute), "pin-value=") > 0) {
        r->pin = value;
        return POSTBAG_OK;
    }
    value += text_prefix(value, strlen(value), "file:");
    postbag__paho_bytes_free(&r->file);
    int err =
        postbag__paho_secret_read(&r->file, "key_file: pin-source", value, why);
    r->pin = (const char *)r->file.data;
    return err;
}

/* The engine takes ';' between any attributes, also those of the query. */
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
        else if (text_prefix(attribute, len, "module-") > 0)
            err = refuse(why,
                "choose the module with PKCS11_MODULE_PATH, not in the URI");
        else if (len > 0)
            end = stpcpy(stpcpy(end, end > start ? ";" : ""), attribute);
    }
    return err;
}

/* ---- the engine ---------------------------------------------------------- */

/* The PIN error in OpenSSL's queue, or 0.  Empties the queue. */
static int pin_error(void)
{
    int found = 0;
    unsigned long error = 0;
    while ((error = ERR_get_error()) != 0) {
        int reason = ERR_GET_REASON(error);
        if (ERR_GET_LIB(error) >= ERR_LIB_USER && reason >= FIRST_PIN_ERROR &&
            reason <= PIN_LOCKED)
            found = reason;
    }
    return found;
}

static EVP_PKEY *load_with(ENGINE *engine, const struct request *r)
{
    if (r->pin != NULL && ENGINE_ctrl_cmd_string(engine, "PIN", r->pin, 0) != 1)
        return NULL;
    /* The default method would ask on the terminal. */
    return ENGINE_load_private_key(
        engine, r->uri, (UI_METHOD *)(uintptr_t)UI_null(), NULL);
}

/* Until a key was found, each attempt starts the module anew, so that it sees a
   token that came late.  Afterwards the module must stay, for that key. */
static int load(EVP_PKEY **out, const struct request *r, int *pin,
    struct postbag_fault *why)
{
    ERR_clear_error();
    ENGINE *engine = ENGINE_by_id("pkcs11");
    if (engine != NULL)
        (void)ENGINE_ctrl_cmd_string(engine, "QUIET", NULL, 1);
    if (engine == NULL || ENGINE_init(engine) != 1) {
        ENGINE_free(engine);
        return refuse(why, "OpenSSL cannot load its pkcs11 engine; install "
                           "libp11 (libengine-pkcs11-openssl)");
    }
    *out = load_with(engine, r);
    *pin = *out == NULL ? pin_error() : 0;
    if (*out == NULL && is_kept)
        (void)ENGINE_ctrl_cmd_string(engine, "RE_ENUMERATE", NULL, 1);
    if (*out == NULL || is_kept)
        (void)ENGINE_finish(engine);
    is_kept |= *out != NULL;
    ENGINE_free(engine);
    if (*out != NULL)
        return POSTBAG_OK;
    return postbag__paho_refuse(why, POSTBAG_ELINK,
        "key_file: no such PKCS#11 token or key; check the URI%s and "
        "PKCS11_MODULE_PATH",
        r->pin == NULL ? ", the PIN (none is set)" : "");
}

static int refuse_pin(
    const struct rejection *rejection, struct postbag_fault *why)
{
    return refuse(why, rejection->is_locked
                           ? "the token's PIN is locked; unlock it and restart"
                           : "the token rejected the PIN; to avoid a "
                             "lockout, only a changed PIN is presented");
}

static unsigned digest_of(const struct request *r, unsigned char *out)
{
    const char *pin = r->pin != NULL ? r->pin : "";
    EVP_MD_CTX *md = EVP_MD_CTX_new();
    unsigned is_done = md != NULL && EVP_DigestInit(md, EVP_sha256()) == 1 &&
                       EVP_DigestUpdate(md, r->uri, strlen(r->uri) + 1) == 1 &&
                       EVP_DigestUpdate(md, pin, strlen(pin)) == 1 &&
                       EVP_DigestFinal(md, out, NULL) == 1;
    EVP_MD_CTX_free(md);
    return is_done;
}

static int load_unless_rejected(
    EVP_PKEY **out, const struct request *r, struct postbag_fault *why)
{
    struct rejection entry = {.next = rejections};
    if (!digest_of(r, entry.digest))
        return postbag__paho_no_memory(why);
    for (const struct rejection *old = rejections; old != NULL;
         old = old->next) {
        if (memcmp(old->digest, entry.digest, sizeof(entry.digest)) == 0)
            return refuse_pin(old, why);
    }
    /* Allocated first, so that a rejection is always recorded. */
    struct rejection *added = malloc(sizeof(*added));
    if (added == NULL)
        return postbag__paho_no_memory(why);
    int pin = 0;
    int err = load(out, r, &pin, why);
    if (pin == 0) {
        free(added);
        return err;
    }
    entry.is_locked = pin == PIN_LOCKED;
    *added = entry;
    rejections = added;
    return refuse_pin(added, why);
}

int postbag__paho_pkcs11_load(EVP_PKEY **out,
    const struct postbag_paho_config *c, struct postbag_fault *why)
{
    struct request r = {.pin = c->key_password};
    int err = parse(&r, c->key_file, why);
    if (err == POSTBAG_OK) {
        pthread_mutex_lock(&engine_lock);
        err = load_unless_rejected(out, &r, why);
        pthread_mutex_unlock(&engine_lock);
    }
    if (r.attributes != NULL)
        explicit_bzero(r.attributes, r.size);
    free(r.attributes);
    free(r.uri);
    postbag__paho_bytes_free(&r.file);
    return err;
}
