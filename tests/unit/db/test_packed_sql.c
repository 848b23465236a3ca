/* SPDX-License-Identifier: MIT */
/* The preset asan runs the other tests on a library whose SQL is packed. */
#include <string.h>

#include "db/packed_sql.h"
#include "unit.h"

static void assert_unpacks(const char *packed, const char *wanted)
{
    size_t size = postbag__sql_unpacked_size(packed);
    char *sql = test_malloc(size);

    memcpy(sql, packed, strlen(packed) + 1);
    postbag__sql_unpack(sql, size - 1);
    assert_string_equal(sql, packed);
    postbag__sql_unpack(sql, size);
    assert_string_equal(sql, wanted);
    test_free(sql);
}

static void words_are_restored_if_they_fit(void **state)
{
    (void)state;
    assert_unpacks("\1\201\377\200_dest\1", "SELECT paused FROM outbox_dest");
    assert_unpacks("\1no words\1", "no words");
}

static void other_text_is_never_changed(void **state)
{
    (void)state;
    assert_unpacks("\1\201\1'\303\251\1\201\1'", "SELECT '\303\251\1\201\1'");
    assert_unpacks("SELECT '\1\201\1'", "SELECT '\1\201\1'");
    assert_unpacks("\1\201", "\1\201");
    assert_unpacks("", "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(words_are_restored_if_they_fit),
        cmocka_unit_test(other_text_is_never_changed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
