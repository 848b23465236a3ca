/* SPDX-License-Identifier: MIT */
/* What the mount option lazytime would save on the database's disk. */
#ifndef POSTBAG_CLI_DOCTOR_LAZYTIME_H
#define POSTBAG_CLI_DOCTOR_LAZYTIME_H

/* Prints a line if the file is on ext3 or ext4 with a journal, and that is
 * mounted without lazytime.  The figure is calculated, not measured. */
void lazytime_advise(const char *path);

#endif
