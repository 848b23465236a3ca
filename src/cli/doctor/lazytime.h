/* SPDX-License-Identifier: MIT */
/* What the mount option lazytime would save on the database's disk. */
#ifndef POSTBAG_CLI_DOCTOR_LAZYTIME_H
#define POSTBAG_CLI_DOCTOR_LAZYTIME_H

/* Prints how many written bytes the mount option lazytime would save.  It prints
 * only if `path` is on ext3 or ext4 with a journal and without lazytime.  The
 * saving is calculated, not measured. */
void lazytime_advise(const char *path);

#endif
