/* SPDX-License-Identifier: MIT */
/*
 * A mock OpenSSL provider that serves a private key for pkcs11: URIs. The tests
 * need it because Debian 12 has no real provider for them.
 *
 * Two environment variables describe the mock's hardware token:
 * - MOCK_TOKEN_KEY names a file with the key, in DER format.
 * - MOCK_TOKEN_PIN is the correct PIN.
 *
 * The mock prints a line at each login. With a wrong PIN, it returns no key but
 * raises no OpenSSL error, just like the real pkcs11-provider.
 */
#include <openssl/core_dispatch.h>
#include <openssl/core_names.h>
#include <openssl/core_object.h>
#include <openssl/params.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define FUNCTION(f) ((void (*)(void))(f))

/*
 * Opens the mock key store. The store's only state is a flag that says whether it
 * has returned the key. While the flag is 0, each load tries to log in again, as a
 * real provider would.
 */
static void *store_open(void *provider, const char *uri)
{
    (void)provider;
    return strstr(uri, "pin-") == NULL ? calloc(1, sizeof(int)) : NULL;
}

static int log_in(OSSL_PASSPHRASE_CALLBACK *ask, void *ask_arg)
{
    const OSSL_PARAM none = OSSL_PARAM_END;
    char pin[64] = "";
    size_t len = 0;
    if (!ask(pin, sizeof(pin) - 1, &len, &none, ask_arg) || len == 0)
        return 0;
    (void)fputs("mock token: login\n", stderr);
    return strcmp(pin, getenv("MOCK_TOKEN_PIN")) == 0;
}

static int store_load(void *state, OSSL_CALLBACK *take, void *take_arg,
    OSSL_PASSPHRASE_CALLBACK *ask, void *ask_arg)
{
    unsigned char key[4096];
    int type = OSSL_OBJECT_PKEY;
    FILE *file = fopen(getenv("MOCK_TOKEN_KEY"), "rb");
    if (file == NULL)
        return 0;
    size_t len = fread(key, 1, sizeof(key), file);
    (void)fclose(file);
    const OSSL_PARAM object[] = {OSSL_PARAM_int(OSSL_OBJECT_PARAM_TYPE, &type),
        OSSL_PARAM_octet_string(OSSL_OBJECT_PARAM_DATA, key, len),
        OSSL_PARAM_END};
    *(int *)state = log_in(ask, ask_arg);
    return *(int *)state && take(object, take_arg);
}

static int store_eof(void *state)
{
    return *(int *)state;
}

static int store_close(void *state)
{
    free(state);
    return 1;
}

static const OSSL_ALGORITHM *query(void *provider, int operation, int *no_cache)
{
    static const OSSL_DISPATCH store[] = {
        {OSSL_FUNC_STORE_OPEN, FUNCTION(store_open)},
        {OSSL_FUNC_STORE_LOAD, FUNCTION(store_load)},
        {OSSL_FUNC_STORE_EOF, FUNCTION(store_eof)},
        {OSSL_FUNC_STORE_CLOSE, FUNCTION(store_close)}, {0}};
    static const OSSL_ALGORITHM stores[] = {
        {"pkcs11", "provider=mock", store, NULL}, {0}};
    (void)provider;
    *no_cache = 0;
    return operation == OSSL_OP_STORE ? stores : NULL;
}

int OSSL_provider_init(const OSSL_CORE_HANDLE *core, const OSSL_DISPATCH *in,
    const OSSL_DISPATCH **out, void **provider)
{
    static const OSSL_DISPATCH functions[] = {
        {OSSL_FUNC_PROVIDER_QUERY_OPERATION, FUNCTION(query)}, {0}};
    (void)core;
    (void)in;
    *out = functions;
    *provider = NULL;
    return 1;
}
