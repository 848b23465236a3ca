/* SPDX-License-Identifier: MIT */
/* The smallest firmware that uses a configuration file. It opens the file, and then
 * exits. Usage: open_file FILE */
#include "postbag/app.h"

int main(int argc, char **argv)
{
    struct postbag_app *app;

    if (argc != 2 || postbag_app_open_file(&app, argv[1], NULL) != POSTBAG_OK)
        return 1;
    return postbag_app_close(app, 0) != POSTBAG_OK;
}
