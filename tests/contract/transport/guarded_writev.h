/* SPDX-License-Identifier: MIT */
#ifndef POSTBAG_TEST_GUARDED_WRITEV_H
#define POSTBAG_TEST_GUARDED_WRITEV_H

/* While this is on, writev calls postbag_paho_writev with every build of Paho. */
void guard_every_build(unsigned is_on);

#endif
