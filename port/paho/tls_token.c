/* SPDX-License-Identifier: MIT */
/*
 * A private key in a PKCS#11 token, through the provider that OpenSSL's
 * configuration activates, or else through libp11's engine.  Debian 12 has only
 * the engine, and OpenSSL 4 has only providers.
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

/* The return values of PKCS#11 from CKR_PIN_INCORRECT to CKR_PIN_LOCKED. */
#define PIN_INCORRECT 0xA0
#define PIN_LOCKED 0xA4

/* The PIN error in OpenSSL's queue, or 0.  Empties the queue. */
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

/* ---- a provider ---------------------------------------------------------- */

/* Gives the PIN once.  Otherwise the answer is empty, because after a refusal
   pkcs11-provider would ask on the terminal. */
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

/* The method is never freed, because libp11's provider keeps a pointer to
   it. */
static UI_METHOD *prompter(void)
{
    static UI_METHOD *method;
    if (method == NULL)
        method = UI_create_method("postbag");
    return UI_method_set_reader(method, on_prompt) == 0 ? method : NULL;
}

/* Stops at the first failure, since the next load would log in again. */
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

/* pkcs11-provider reports a wrong PIN and a missing key alike, without an
   error.  But after a good login it does not ask for the PIN again. */
static unsigned is_logged_in(const char *uri)
{
    struct key_attempt without_pin = {.source = uri};
    EVP_PKEY_free(first_key(&without_pin));
    return !without_pin.is_asked;
}

/* Returns 0 if there is no provider.  *pin gets the PIN error. */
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

/* ---- the engine ---------------------------------------------------------- */

#ifdef POSTBAG_WITH_ENGINE
static EVP_PKEY *load_with(ENGINE *engine, const struct key_attempt *a)
{
    if (a->pin != NULL && ENGINE_ctrl_cmd_string(engine, "PIN", a->pin, 0) != 1)
        return NULL;
    /* The default method would ask on the terminal. */
    return ENGINE_load_private_key(
        engine, a->source, (UI_METHOD *)(uintptr_t)UI_null(), NULL);
}

/* Like try_provider.  Until a key was found, each attempt starts the module
   anew, so that it sees a token that came late.  Afterwards the module must
   stay, for that key. */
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

/* ---- provider or engine -------------------------------------------------- */

int postbag__paho_token_load(struct key_attempt *a, struct postbag_fault *why)
{
    int pin = 0;
    ERR_clear_error();
    unsigned has_provider = try_provider(a, &pin);
    unsigned has_engine = 0;
#ifdef POSTBAG_WITH_ENGINE
    /* Once a provider has reached the token, the engine is not tried. */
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
