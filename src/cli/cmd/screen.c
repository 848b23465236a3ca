/* SPDX-License-Identifier: MIT */
/* See screen.h. */
#include "cmd/screen.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <termios.h>
#include <unistd.h>

static struct termios found;
static int has_keys;
static volatile sig_atomic_t is_over;

static void note_signal(int number)
{
    (void)number;
    is_over = 1;
}

void screen_begin(void)
{
    static char picture[16384]; /* in one write: nothing flickers */
    struct termios keys;

    (void)setvbuf(stdout, picture, _IOFBF, sizeof(picture));
    (void)signal(SIGINT, note_signal);
    (void)signal(SIGTERM, note_signal);
    has_keys = isatty(STDOUT_FILENO) && tcgetattr(STDIN_FILENO, &found) == 0;
    if (!has_keys)
        return;
    keys = found;
    keys.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    keys.c_cc[VMIN] = 1;
    (void)tcsetattr(STDIN_FILENO, TCSANOW, &keys);
}

void screen_end(void)
{
    if (has_keys)
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &found);
}

/* Home, erase, and long lines are cut instead of wrapped. */
void screen_clear(void)
{
    if (isatty(STDOUT_FILENO))
        (void)fputs("\033[H\033[J\033[?7l", stdout);
}

int screen_show(void)
{
    (void)fputs(isatty(STDOUT_FILENO) ? "\033[?7h" : "\n", stdout);
    return fflush(stdout) == 0;
}

int screen_wait(int ms)
{
    struct pollfd p = {.fd = has_keys ? STDIN_FILENO : -1, .events = POLLIN};
    char key;

    if (!is_over && poll(&p, 1, ms) > 0)
        return read(STDIN_FILENO, &key, 1) == 1 && key != 'q';
    return !is_over;
}
