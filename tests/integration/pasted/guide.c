/* SPDX-License-Identifier: MIT */
/*
 * The README's program with the command handler from docs/guides/c.md.  The test
 * writes both into pasted.inc.  The program ends when standard input has a
 * character or is closed.
 */
#include "pasted.inc"
