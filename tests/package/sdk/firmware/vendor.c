/* SPDX-License-Identifier: MIT */
/* A mock of a vendor's shared library, which is built with the SDK alone. */
#include <openssl/crypto.h>
#include <sqlite3.h>

int vendor_has_own_openssl(void)
{
    return OpenSSL_version_num() == OPENSSL_VERSION_NUMBER;
}

const char *vendor_sqlite(void)
{
    return sqlite3_libversion();
}
