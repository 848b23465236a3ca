/* SPDX-License-Identifier: MIT */
/* Makes each call of SQLite's VFS fail in turn, with the error codes that such a
 * call can return. */
#include <sqlite3.h>

#include "fixture.h"
#include "memdisk.h"

static uint64_t calls_before;
static const struct fault_spec *fault_spec;
static struct fault_trigger when;

static enum memdisk_call kind(void)
{
    return (enum memdisk_call)fault_spec->call;
}

static void arm(const struct fault_spec *what, const struct fault_trigger *then)
{
    fault_spec = what;
    when = *then;
    calls_before = memdisk_calls(testdb_disk(), kind());
    memdisk_fail(testdb_disk(), kind(), when.nth, what->code, when.for_good,
        what->is_half);
}

static uint64_t failure_count(void)
{
    uint64_t calls = memdisk_calls(testdb_disk(), kind()) - calls_before;

    if (calls < when.nth)
        return 0;
    return when.for_good ? calls - when.nth + 1 : 1;
}

static void disarm(void)
{
    memdisk_fail(testdb_disk(), kind(), 0, 0, 0, 0);
}

#define DISK(call_, code_, expect_) \
    { \
        .name = #call_ " " #code_, .group = FAULT_DISK, \
        .call = MEMDISK_##call_, .code = SQLITE_##code_, \
        .expect = POSTBAG_##expect_ \
    }
#define HALF(call_, code_, expect_) \
    { \
        .name = "half of a " #call_ " " #code_, .group = FAULT_DISK, \
        .call = MEMDISK_##call_, .code = SQLITE_##code_, \
        .expect = POSTBAG_##expect_, .is_half = 1 \
    }

int main(int argc, char **argv)
{
    static const struct injector_hooks hooks = {
        .arm = arm, .failure_count = failure_count, .disarm = disarm};
    static const struct fault_spec fault_specs[] = {DISK(READ, IOERR_READ, EIO),
        DISK(WRITE, IOERR_WRITE, EIO), DISK(WRITE, FULL, ENOSPC),
        HALF(WRITE, IOERR_WRITE, EIO), HALF(WRITE, FULL, ENOSPC),
        DISK(SIZE, IOERR_TRUNCATE, EIO), DISK(SYNC, IOERR_FSYNC, EIO),
        DISK(DELETE, IOERR_DELETE, EIO), DISK(ACCESS, IOERR_ACCESS, EIO),
        DISK(OPEN, CANTOPEN, EIO), DISK(LOCK, IOERR_LOCK, EIO),
        DISK(LOCK, BUSY, EBUSY), DISK(SHM, IOERR_SHMMAP, EIO),
        DISK(SHM, IOERR_SHMSIZE, ENOSPC), DISK(SHM, NOMEM, ENOMEM)};

    (void)argc;
    testdb_use_memdisk();
    injector_set_hooks(&hooks);
    return torture_main(argv + 1, "F16_io", fault_specs,
        sizeof(fault_specs) / sizeof(fault_specs[0]));
}
