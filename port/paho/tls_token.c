/* SPDX-License-Identifier: MIT */
/*
 * Loads a private key from a PKCS#11 token.  It uses the provider that OpenSSL's
 * configuration activates, or else libp11's OpenSSL ENGINE.  Both are needed:
 * Debian 12 has only the ENGINE, and OpenSSL 4 has only providers.
 *
 * Runs under the lock of tls_key_guard.c.
 */
#ifdef POSTBAG_WITH_ENGINE
#define OPENSSL_SUPPRESS_DEPRECATED
#include <openssl/engine.h>
#endif
#include <openssl/err.h>
#include <openssl/store.h>
#include <openssl/ui.h>

#include "tls_state.h"

/* PKCS#11 reports a PIN error with a code between CKR_PIN_INCORRECT and
 * CKR_PIN_LOCKED, inclusive. */
#define PIN_INCORRECT 0xA0
#define PIN_LOCKED 0xA4

/* Empties OpenSSL's error queue.  Returns the PKCS#11 code of a PIN error that was
 * in it, or 0. */
static int pin_error(void)
{
    int found = 0;
    unsigned long error = 0;
    while ((error = ERR_get_error()) != 0) {
        int reason = ERR_GET_REASON(error);
        if (ERR_GET_LIB(error) >= ERR_LIB_USER && reason >= PIN_INCORRECT &&
            reason <= PIN_LOCKED)
            found = reason;
    }
    return found;
}

/* ---- loading through an OpenSSL provider ---- */

/* Answers the provider's first prompt with the PIN, and later prompts with an empty
 * text.  If we gave no answer, pkcs11-provider would ask on the terminal. */
static int on_prompt(UI *ui, UI_STRING *prompt)
{
    struct key_attempt *a = UI_get0_user_data(ui);
    const char *pin = "";
    if (UI_get_string_type(prompt) != UIT_PROMPT)
        return 1;
    if (a != NULL && !a->is_asked) {
        a->is_asked = 1;
        pin = a->pin != NULL ? a->pin : "";
    }
    return UI_set_result(ui, prompt, pin) == 0;
}

/* Returns the UI_METHOD that answers PIN prompts with on_prompt.  It is never
 * freed, because libp11's provider keeps a pointer to it. */
static UI_METHOD *prompter(void)
{
    static UI_METHOD *method;
    if (method == NULL)
        method = UI_create_method("postbag");
    return UI_method_set_reader(method, on_prompt) == 0 ? method : NULL;
}

/* Returns the first private key that the URI names, or NULL.  It stops at the first
 * failure, because another OSSL_STORE_load would log in to the token again. */
static EVP_PKEY *first_key(struct key_attempt *a)
{
    EVP_PKEY *key = NULL;
    OSSL_STORE_INFO *info = NULL;
    const UI_METHOD *ui = prompter();
    OSSL_STORE_CTX *store =
        ui != NULL ? OSSL_STORE_open(a->source, ui, a, NULL, NULL) : NULL;
    if (store == NULL)
        return NULL;
    (void)OSSL_STORE_expect(store, OSSL_STORE_INFO_PKEY);
    while (key == NULL && (info = OSSL_STORE_load(store)) != NULL) {
        key = OSSL_STORE_INFO_get1_PKEY(info);
        OSSL_STORE_INFO_free(info);
    }
    (void)OSSL_STORE_close(store);
    return key;
}

/* Returns 1 if the token accepted the PIN in an earlier attempt to load the key.
 * The test is to load the key again without a PIN: the provider asks for one only
 * if the earlier login failed.  The result distinguishes a wrong PIN from a missing
 * key.  pkcs11-provider reports no error for either. */
static unsigned is_logged_in(const char *uri)
{
    struct key_attempt without_pin = {.source = uri};
    EVP_PKEY_free(first_key(&without_pin));
    return !without_pin.is_asked;
}

/* Tries to load a->key through OpenSSL's pkcs11 provider.  Returns 0 if there is no
 * such provider.  Sets *pin to the PKCS#11 code of a PIN error, or to 0. */
static unsigned try_provider(struct key_attempt *a, int *pin)
{
    OSSL_STORE_LOADER *loader = OSSL_STORE_LOADER_fetch(NULL, "pkcs11", NULL);
    if (loader == NULL)
        return 0;
    OSSL_STORE_LOADER_free(loader);
    a->key = first_key(a);
    *pin = pin_error();
    if (a->key == NULL && *pin == 0 && a->is_asked && a->pin != NULL &&
        !is_logged_in(a->source))
        *pin = PIN_INCORRECT;
    return 1;
}

/* ---- loading through libp11's OpenSSL ENGINE ---- */

#ifdef POSTBAG_WITH_ENGINE
static EVP_PKEY *load_with(ENGINE *engine, const struct key_attempt *a)
{
    if (a->pin != NULL && ENGINE_ctrl_cmd_string(engine, "PIN", a->pin, 0) != 1)
        return NULL;
    /* Pass UI_null(), because the default method would ask for a PIN on the
     * terminal. */
    return ENGINE_load_private_key(
        engine, a->source, (UI_METHOD *)(uintptr_t)UI_null(), NULL);
}

/* Tries to load a->key through libp11's ENGINE.  Returns 0 if there is no such
 * ENGINE.  Sets *pin to the code of a PIN error, or to 0.  Until a key is
 * found, each attempt restarts the PKCS#11 module, so that the module sees a
 * token that appeared late.  Once a key is found, the module stays loaded,
 * because the key needs it. */
static unsigned try_engine(struct key_attempt *a, int *pin)
{
    static unsigned is_kept;
    ENGINE *engine = ENGINE_by_id("pkcs11");
    if (engine != NULL)
        (void)ENGINE_ctrl_cmd_string(engine, "QUIET", NULL, 1);
    if (engine == NULL || ENGINE_init(engine) != 1) {
        ENGINE_free(engine);
        return 0;
    }
    a->key = load_with(engine, a);
    *pin = pin_error();
    if (a->key == NULL && is_kept)
        (void)ENGINE_ctrl_cmd_string(engine, "RE_ENUMERATE", NULL, 1);
    if (a->key == NULL || is_kept)
        (void)ENGINE_finish(engine);
    is_kept |= a->key != NULL;
    ENGINE_free(engine);
    return 1;
}
#endif

/* ---- choosing between the provider and the ENGINE ---- */

int postbag__paho_token_load(struct key_attempt *a, struct postbag_fault *why)
{
    int pin = 0;
    ERR_clear_error();
    unsigned has_provider = try_provider(a, &pin);
    unsigned has_engine = 0;
#ifdef POSTBAG_WITH_ENGINE
    /* libp11's ENGINE is only a fallback.  Once the provider has found a token,
     * this process never tries the ENGINE again.  A returned key, a PIN prompt or a
     * PIN error shows that the provider has found a token. */
    static unsigned has_reached;
    has_reached |= a->key != NULL || a->is_asked || pin != 0;
    if (!has_reached)
        has_engine = try_engine(a, &pin);
#endif
    if (a->key != NULL)
        return POSTBAG_OK;
    a->is_rejected = pin != 0;
    if (a->is_rejected)
        return postbag__paho_refuse(why, POSTBAG_ELINK, "key_file: %s",
            pin == PIN_LOCKED
                ? "the token's PIN is locked; unlock it and restart"
                : "the token rejected the PIN; to avoid a lockout, only a "
                  "changed PIN is presented");
    if (!has_provider && !has_engine)
        return postbag__paho_refuse(why, POSTBAG_ELINK,
            "key_file: OpenSSL has no pkcs11 provider or engine; install one, "
            "and activate a provider in openssl.cnf");
    return postbag__paho_refuse(why, POSTBAG_ELINK,
        "key_file: no such PKCS#11 token or key; check the URI%s and %s",
        a->pin == NULL ? ", the PIN (none is set)" : "",
        has_provider ? "the provider's module" : "PKCS11_MODULE_PATH");
}
