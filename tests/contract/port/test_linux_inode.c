/* SPDX-License-Identifier: MIT */
/* Tests the port's inode.c, both with the real statx system call and with a mock
 * statx that fails. */
#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "contract_support.h"

static int
    refusal; /* the errno with which syscall() fails, or 0 to let it run */

#define syscall(...) \
    (refusal != 0 ? (errno = refusal, -1) : syscall(__VA_ARGS__))
#include "inode.c" /* NOLINT(bugprone-suspicious-include) */

CASE_WITH(folder_setup, folder_teardown, test_file_id_and_size_match_stat)
{
    static const int refusals[] = {0, ENOSYS, EPERM, ENOENT};
    const char *path = in_folder(*state, "file");
    struct stat info;

    write_file(path, "12345");
    assert_int_equal(stat(path, &info), 0);
    for (size_t i = 0; i < sizeof(refusals) / sizeof(refusals[0]); i++) {
        uint64_t id = 0;
        int64_t size = 0;

        refusal = refusals[i];
        assert_int_equal(postbag__linux_file_id(NULL, path, &id), POSTBAG_OK);
        assert_int_equal(id, info.st_ino);
        assert_int_equal(
            postbag__linux_file_size(NULL, path, &size), POSTBAG_OK);
        assert_int_equal(size, 5);
        assert_int_equal(
            postbag__linux_file_id(NULL, "", &id), POSTBAG_ENOTFOUND);
    }
}

int main(void)
{
    return run_cases();
}
