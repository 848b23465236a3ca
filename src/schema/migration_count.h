/* SPDX-License-Identifier: MIT */
/* Apart from migrations.c, whose table links the DDL into a program. */
#ifndef POSTBAG_SRC_MIGRATION_COUNT_H
#define POSTBAG_SRC_MIGRATION_COUNT_H

/* The version of the tables that this library makes. */
int postbag__migration_count(void);

#endif
