/* SPDX-License-Identifier: MIT */
/*
 * Runs the command handler from docs/guides/c.md, which the test copies into
 * pasted.inc. The program ends when standard input has a character or is closed.
 */
#include <stdio.h>

#include "pasted.inc"

int main(void)
{
    struct postbag_app *app;

    if (open_gateway(&app))
        return 1;
    (void)getchar();
    return postbag_app_close(app, 0);
}
