/* SPDX-License-Identifier: MIT */
/* ctest: asan */
/* Tests the storage check on file systems that this machine lacks.  statfs is a
 * mock, but the symbolic links are real. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "contract_support.h"

/* The file system type that fake_statfs reports for paths under a folder named
   "net".  For all other paths it reports ext4. */
static uint32_t net_type;

static int fake_statfs(const char *path, struct statfs *fs)
{
    char real[PATH_MAX];

    if (realpath(path, real) == NULL)
        return -1;
    memset(fs, 0, sizeof(*fs));
    /* f_type is a signed machine word, so the value for CIFS is negative on
       32-bit systems. */
    fs->f_type =
        (__typeof__(fs->f_type))(strstr(real, "/net") ? net_type : 0xEF53);
    return 0;
}

#define statfs(path, fs) fake_statfs(path, fs)
#include "storage.c"

#define CASE(name) CASE_WITH(folder_setup, folder_teardown, name)
#undef statfs

static int check(const char *path)
{
    return postbag__linux_storage_check(NULL, path);
}

static void make_folder(struct folder *f, const char *name)
{
    assert_int_equal(mkdir(in_folder(f, name), 0700), 0);
}

CASE(test_network_file_systems_are_refused)
{
    const uint32_t types[] = {0x6969, 0x517B, 0xFF534D42, 0xFE534D42,
        0x01021997, 0x73757245, 0x5346414F, 0x6B414653, 0x00C36400};
    size_t i;

    make_folder(*state, "net");
    for (i = 0; i < sizeof(types) / sizeof(types[0]); i++) {
        net_type = types[i];
        assert_int_equal(
            check(in_folder(*state, "net/app.db")), POSTBAG_ESTORAGE);
        assert_int_equal(check(in_folder(*state, "app.db")), POSTBAG_OK);
    }
}

CASE(test_fuse_and_flash_file_systems_are_accepted)
{
    const uint32_t types[] = {0x65735546 /* FUSE */, 0x01021994 /* tmpfs */,
        0x24051905 /* UBIFS */, 0xF2F52010 /* F2FS */,
        0x794C7630 /* overlay */};
    size_t i;

    make_folder(*state, "net");
    for (i = 0; i < sizeof(types) / sizeof(types[0]); i++) {
        net_type = types[i];
        assert_int_equal(check(in_folder(*state, "net/app.db")), POSTBAG_OK);
    }
}

CASE(test_storage_check_follows_symbolic_links)
{
    net_type = 0x6969;
    make_folder(*state, "net");
    make_folder(*state, "local");
    /* The symbolic links are relative, and their target net/app.db does not
       exist at first.  twice.db points to another link. */
    assert_int_equal(
        symlink("../net/app.db", in_folder(*state, "local/app.db")), 0);
    assert_int_equal(symlink("local/app.db", in_folder(*state, "twice.db")), 0);
    assert_int_equal(symlink("net", in_folder(*state, "folder")), 0);
    assert_int_equal(
        check(in_folder(*state, "local/app.db")), POSTBAG_ESTORAGE);
    assert_int_equal(check(in_folder(*state, "twice.db")), POSTBAG_ESTORAGE);
    assert_int_equal(
        check(in_folder(*state, "folder/app.db")), POSTBAG_ESTORAGE);
    write_file(in_folder(*state, "net/app.db"), "x");
    assert_int_equal(check(in_folder(*state, "twice.db")), POSTBAG_ESTORAGE);
}

CASE(test_symlink_from_network_to_local_storage_is_accepted)
{
    char target[PATH_MAX];

    net_type = 0x6969;
    make_folder(*state, "net");
    (void)snprintf(target, sizeof(target), "%s", in_folder(*state, "app.db"));
    assert_int_equal(symlink(target, in_folder(*state, "net/link.db")), 0);
    assert_int_equal(check(in_folder(*state, "net/link.db")), POSTBAG_OK);
}

CASE(test_symlink_loop_is_an_error)
{
    net_type = 0x6969;
    assert_int_equal(symlink("b", in_folder(*state, "a")), 0);
    assert_int_equal(symlink("a", in_folder(*state, "b")), 0);
    assert_int_equal(check(in_folder(*state, "a")), POSTBAG_EIO);
}

CASE(test_relative_path_is_resolved_from_the_working_folder)
{
    char before[PATH_MAX];
    int in_net;
    int beside;

    net_type = 0x6969;
    make_folder(*state, "net");
    assert_non_null(getcwd(before, sizeof(before)));
    assert_int_equal(chdir(in_folder(*state, "net")), 0);
    in_net = check("app.db");
    beside = check("../app.db");
    assert_int_equal(chdir(before), 0);
    assert_int_equal(in_net, POSTBAG_ESTORAGE);
    assert_int_equal(beside, POSTBAG_OK);
}

int main(void)
{
    return run_cases();
}
