/* SPDX-License-Identifier: MIT */
/* A terminal that is drawn on again and again, in plain ANSI.  Where standard
 * output is none, one picture follows the other. */
#ifndef POSTBAG_CLI_SCREEN_H
#define POSTBAG_CLI_SCREEN_H

/* Before anything is printed.  end leaves the terminal as it was found, with
 * the last picture on it. */
void screen_begin(void);
void screen_end(void);

/* What is printed between these two is one picture.  show: 0 if it could not
 * be written. */
void screen_clear(void);
int screen_show(void);

/* 0: somebody has had enough: q, SIGINT, SIGTERM. */
int screen_wait(int ms);

#endif
