/* SPDX-License-Identifier: MIT */
/* plugin_main PLUGIN [ARGUMENT ...] loads a firmware with dlopen, and calls its
   `main`.  This program links neither Postbag nor Paho. */
#include <dlfcn.h>
#include <stdio.h>
#include <string.h>

int main(int argc, char **argv)
{
    if (argc < 2)
        return 2;
    void *plugin = dlopen(argv[1], RTLD_NOW);
    void *symbol = plugin != NULL ? dlsym(plugin, "main") : NULL;
    int (*run)(int, char **);

    if (symbol == NULL) {
        (void)fprintf(stderr, "%s\n", dlerror());
        return 1;
    }
    memcpy(&run, &symbol, sizeof(run));
    return run(argc - 1, argv + 1);
}
