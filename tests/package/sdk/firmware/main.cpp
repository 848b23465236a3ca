// SPDX-License-Identifier: MIT
// Checks which copy of each library the firmware and the vendor's library call.
#include <cassert>
#include <iostream>
#include <openssl/crypto.h>
#include <postbag/app.h>
#include <postbag/postbag.hpp>
#include <sqlite3.h>

extern "C" int vendor_has_own_openssl();
extern "C" const char *vendor_sqlite();

int main(int, char **argv)
{
    postbag_app *app;

    assert(OpenSSL_version_num() == OPENSSL_VERSION_NUMBER);
    assert(sqlite3_libversion_number() == SQLITE_VERSION_NUMBER);
    assert(vendor_has_own_openssl());
    assert(vendor_sqlite() == sqlite3_libversion());
    if (postbag_app_open(&app, "gateway.db", argv[1], "gw1", nullptr) ||
        postbag_begin(app->writer) ||
        postbag_end(app->writer, postbag_put_text(app->writer, "t", "x")) ||
        postbag_app_close(app, 60000))
        return 1;
    std::cout << "delivered\n";
}
