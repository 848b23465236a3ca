/* SPDX-License-Identifier: MIT */
/* Tests the page size that postbag_admin_init sets.  The other tests of that
 * function are in test_admin.c. */
#include <sys/stat.h>

#include "postbag/admin.h"
#include "postbag/linux.h"
#include "relay.h"
#include "unit.h"

CASE_OF(bench_set_up, bench_tear_down, struct bench *b,
    test_page_size_cannot_be_changed_after_init)
{
    static const size_t wrong[] = {256, 1000, 131072};
    char path[400];
    struct postbag_admin_config c = {.struct_size = sizeof(c),
        .db_path = path,
        .port = postbag_linux_port()};
    struct postbag_fault why;
    struct stat wal;

    (void)snprintf(path, sizeof(path), "%s/new", b->w.t.folder);
    for (size_t i = 0; i < COUNT(wrong); i++) {
        c.page_bytes = wrong[i];
        assert_int_equal(postbag_admin_init(&c, 0, &why), POSTBAG_EINVAL);
        assert_has(why.text, "power of two");
    }
    c.page_bytes = 1024;
    assert_ok(postbag_admin_init(&c, 0, &why));
    assert_ok(postbag_prepare(&c, 2000000, 1000000, &why));
    c.page_bytes = 4096;
    assert_int_equal(postbag_admin_init(&c, 0, &why), POSTBAG_EINVAL);
    assert_has(why.text, "pages of 1024");
    (void)snprintf(path, sizeof(path), "%s/new-wal", b->w.t.folder);
    assert_int_equal(stat(path, &wal), 0);
    assert_true(wal.st_size >= 1000000);
    c.db_path = b->w.t.folder;
    assert_int_equal(postbag_admin_init(&c, 0, &why), POSTBAG_EIO);
}

int main(void)
{
    return run_cases();
}
