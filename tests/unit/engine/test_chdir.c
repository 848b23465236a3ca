/* SPDX-License-Identifier: MIT */
/* Tests that the engine's relative file names keep their meaning after chdir.  The
 * transport and the clock are mocks. */
#include <glob.h>
#include <sys/stat.h>
#include <unistd.h>

#include "command_fixture.h"

#define CASE(name) CASE_OF(set_up, end, struct engine_fixture *d, name)

static int end(void **state)
{
    assert_ok(chdir("/"));
    return tear_down(state);
}

static void open_and_change_folder(struct engine_fixture *d)
{
    assert_ok(chdir(d->t.folder));
    assert_ok(mkdir("later", 0700));
    d->c.db_path = strrchr(d->t.path, '/') + 1;
    open_logged(d);
    assert_ok(chdir("later"));
}

static size_t count_files(const char *pattern)
{
    glob_t found = {0};
    /* NOLINTNEXTLINE(concurrency-mt-unsafe): there is one thread */
    size_t count = glob(pattern, 0, NULL, &found) == 0 ? found.gl_pathc : 0;

    globfree(&found);
    return count;
}

CASE(test_commands_are_handled_after_a_chdir_between_open_and_start)
{
    open_and_change_folder(d);
    assert_ok(postbag_on(d->p, "a", "cmd/#", handle, d));
    step_ms(d, 2000);
    assert_ok(deliver_as(d, "cmd/a", "1"));
    work_all(d);
    assert_int_equal(d->handled, 1);
    assert_ok(rmdir("../later"));
}

CASE(test_state_file_stays_in_its_folder)
{
    d->c.run_dir = ".";
    open_and_change_folder(d);
    step_ms(d, 2000);
    assert_int_equal(count_files("../*.state"), 1);
    assert_ok(rmdir("../later"));
}

int main(void)
{
    return run_cases();
}
