/* SPDX-License-Identifier: MIT */
/*
 * A VFS that behaves like the default one, except that it delays checkpoints at
 * the point where the WAL-reset bug strikes.
 *
 * The bug needs a commit that restarts the WAL after a checkpoint has read the
 * WAL header, but before it reads the previous checkpoint's progress. If the
 * header has changed, SQLite calls xUnfetch for the whole file between these
 * two reads. This VFS makes that call last as long as several commits.
 */
#ifndef POSTBAG_TEST_LATE_CHECKPOINT_H
#define POSTBAG_TEST_LATE_CHECKPOINT_H

/* Makes this the default VFS. Call it before opening a database or starting a
 * thread. Returns an SQLite result code. */
int late_checkpoint_install(void);

#endif
