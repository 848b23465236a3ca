/* SPDX-License-Identifier: MIT */
/* Loads, runs and unloads the plugin twice, and uses OpenSSL after each time. */
#include <dlfcn.h>
#include <openssl/ssl.h>
#include <stdio.h>
#include <string.h>

int main(int argc, char **argv)
{
    for (int i = 0; argc == 2 && i < 2; i++) {
        void *plugin = dlopen(argv[1], RTLD_NOW);
        void *symbol = plugin != NULL ? dlsym(plugin, "plugin_run") : NULL;
        void (*run)(void);

        if (symbol == NULL) {
            (void)fprintf(stderr, "%s\n", dlerror());
            return 1;
        }
        memcpy(&run, &symbol, sizeof(run));
        run();
        if (dlclose(plugin) != 0)
            return 1;
        SSL_CTX *context = SSL_CTX_new(TLS_server_method());
        SSL *ssl = SSL_new(context);
        if (ssl == NULL)
            return 1;
        SSL_free(ssl);
        SSL_CTX_free(context);
        (void)puts("unloaded");
        (void)fflush(stdout);
    }
    return 0;
}
