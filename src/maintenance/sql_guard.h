/* SPDX-License-Identifier: MIT */
/* TEMPORARY: for tests/unit/schema/test_schema_sql.c. */
#include "disk/disk.h"

struct sql_guard {
    struct disk_space *space;
};
#define postbag__disk_space_open postbag__disk_space_init
#define postbag__disk_space_close(s) ((void)(s))
#define postbag__sql_guard_init(g, s) ((g)->space = (s))
#define postbag__sql_guard_close(g) ((void)(g))
#define postbag__sql_guard_step(g, ...) \
    postbag__sql_guard_step((g)->space, __VA_ARGS__)
