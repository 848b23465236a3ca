/* SPDX-License-Identifier: MIT */
/* A relay keeps a note in the file <db>-witness, to detect a copied or restored
 * database.  Tests the note's format, and how it is compared with the database. */
#include "maintenance/witness.h"

#include "unit.h"

static struct witness_note note(
    int stream, int machine, uint64_t file, uint64_t path, int64_t newest)
{
    struct witness_note n = {.file = file, .path = path, .newest = newest};

    memset(n.stream, stream, sizeof(n.stream));
    memset(n.machine, machine, sizeof(n.machine));
    return n;
}

/* ---- text ---- */

PLAIN_CASE(test_witness_note_is_unchanged_after_formatting_and_parsing)
{
    const struct witness_note was = note(0xa0, 0x0f, UINT64_MAX,
        UINT64_C(0x0123456789abcdef), INT64_C(4000000000001));
    struct witness_note is;
    char text[WITNESS_NOTE_BYTES];
    size_t len = postbag__witness_format(&was, text);

    assert_int_equal(len, strlen(text));
    assert_ok(postbag__witness_parse(text, &is));
    assert_memory_equal(is.stream, was.stream, 16);
    assert_memory_equal(is.machine, was.machine, 16);
    assert_true(
        is.file == was.file && is.path == was.path && is.newest == was.newest);
}

/* A power cut can leave a truncated or garbled note. */
PLAIN_CASE(test_truncated_or_garbled_witness_note_is_refused)
{
    const struct witness_note was = note(1, 2, 3, 4, 5);
    struct witness_note is;
    char text[WITNESS_NOTE_BYTES];

    (void)postbag__witness_format(&was, text);
    size_t len = (size_t)(strstr(text, "end\n") + strlen("end\n") - text);
    for (size_t i = 0; i < len; i++) {
        char kept = text[i];

        text[i] = '\0';
        assert_int_equal(postbag__witness_parse(text, &is), POSTBAG_EINVAL);
        text[i] = 'x';
        assert_int_equal(postbag__witness_parse(text, &is), POSTBAG_EINVAL);
        text[i] = kept;
    }
    assert_ok(postbag__witness_parse(text, &is));
}

/* A mix of 0x0ff and 0x100 could read as 0x1ff, and so look like a restore. */
PLAIN_CASE(test_mix_of_two_witness_notes_is_refused)
{
    struct witness_note n[] = {
        note(1, 2, 3, 4, 0x0ff), note(1, 2, 3, 4, 0x100)};
    char text[2][WITNESS_NOTE_BYTES];
    struct witness_note is;

    n[0].progress = n[0].runs = 0x0ff;
    n[1].progress = n[1].runs = 0x100;
    size_t len = postbag__witness_format(&n[0], text[0]);
    assert_int_equal(postbag__witness_format(&n[1], text[1]), len);
    for (size_t cut = 0; cut < 2 * len; cut++) {
        char mix[WITNESS_NOTE_BYTES];

        memcpy(mix, text[cut % 2], len + 1);
        memcpy(mix, text[1 - cut % 2], cut / 2);
        int is_whole = strcmp(mix, text[0]) == 0 || strcmp(mix, text[1]) == 0;
        assert_int_equal(postbag__witness_parse(mix, &is),
            is_whole ? POSTBAG_OK : POSTBAG_EINVAL);
    }
}

PLAIN_CASE(test_witness_note_without_a_checksum_is_accepted)
{
    struct witness_note was = note(1, 2, 3, 4, 5);
    struct witness_note is;
    char text[WITNESS_NOTE_BYTES];

    was.progress = 6;
    (void)postbag__witness_format(&was, text);
    *strstr(text, "sum=") = '\0';
    assert_ok(postbag__witness_parse(text, &is));
    assert_true(is.newest == 5 && is.progress == 6);
}

/* ---- verdicts ---- */

PLAIN_CASE(test_witness_reveals_whether_a_database_was_copied_or_restored)
{
    static const struct {
        const char *what;
        /*
         * Three descriptions of a database, each as {stream, machine, file, path,
         * newest seq}:
         *
         * - `here` is its actual state.
         * - `record` is what it stores about itself (only the first three values).
         * - `left` is the note that a relay left in the -witness file.
         *
         * {-1} means that the description is missing.
         */
        int64_t here[5], record[3], left[5];
        enum witness_verdict verdict;
    } all[] = {
        {"as it was left", {1, 1, 1, 1, 9}, {1, 1, 1}, {1, 1, 1, 1, 9},
            WITNESS_SAME},
        {"it went on without a relay", {1, 1, 1, 1, 9}, {1, 1, 1},
            {1, 1, 1, 1, 5}, WITNESS_SAME},
        {"the witness was deleted", {1, 1, 1, 1, 9}, {1, 1, 1}, {-1},
            WITNESS_SAME},
        {"renamed", {1, 1, 1, 2, 9}, {1, 1, 1}, {-1}, WITNESS_SAME},
        {"renamed, and its witness", {1, 1, 1, 2, 9}, {1, 1, 1},
            {1, 1, 1, 1, 9}, WITNESS_SAME},
        {"loaded again from its dump", {1, 1, 2, 1, 9}, {1, 1, 1},
            {1, 1, 1, 1, 9}, WITNESS_SAME},
        {"an older copy in its place", {1, 1, 1, 1, 8}, {1, 1, 1},
            {1, 1, 1, 1, 9}, WITNESS_OLDER},
        {"an older copy moved there", {1, 1, 2, 1, 8}, {1, 1, 1},
            {1, 1, 1, 1, 9}, WITNESS_OLDER},
        {"a copy of before it was a copy", {1, 1, 1, 1, 9}, {1, 1, 1},
            {2, 1, 1, 1, 5}, WITNESS_OTHER},
        {"a copy beside it", {1, 1, 2, 2, 9}, {1, 1, 1}, {-1}, WITNESS_COPY},
        {"a copy of the folder", {1, 1, 2, 2, 9}, {1, 1, 1}, {1, 1, 1, 1, 9},
            WITNESS_COPY},
        {"a clone", {1, 2, 1, 1, 9}, {1, 1, 1}, {-1}, WITNESS_ELSEWHERE},
        {"a clone with all files", {1, 2, 1, 1, 9}, {1, 1, 1}, {1, 1, 1, 1, 9},
            WITNESS_ELSEWHERE},
        {"machine not known here", {1, 0, 1, 1, 9}, {1, 1, 1}, {1, 1, 1, 1, 9},
            WITNESS_SAME},
        {"machine not known there", {1, 1, 1, 1, 9}, {1, 0, 1}, {1, 0, 1, 1, 9},
            WITNESS_SAME},
        {"file not known here", {1, 1, 0, 1, 9}, {1, 1, 1}, {-1}, WITNESS_SAME},
        {"file not known there", {1, 1, 1, 1, 9}, {1, 1, 0}, {-1},
            WITNESS_SAME},
        {"never opened by a relay", {1, 1, 1, 1, 9}, {-1}, {-1}, WITNESS_NEW},
        {"made anew where one was", {1, 1, 1, 1, 0}, {-1}, {2, 1, 1, 1, 9},
            WITNESS_OTHER},
        {"made anew where an empty one was", {1, 1, 1, 1, 0}, {-1},
            {2, 1, 1, 1, 0}, WITNESS_NEW},
    };

    for (size_t i = 0; i < COUNT(all); i++) {
        const int64_t *h = all[i].here;
        const int64_t *r = all[i].record;
        const int64_t *l = all[i].left;
        struct witness_note here =
            note((int)h[0], (int)h[1], (uint64_t)h[2], (uint64_t)h[3], h[4]);
        struct witness_note record =
            note((int)r[0], (int)r[1], (uint64_t)r[2], 0, 0);
        struct witness_note left =
            note((int)l[0], (int)l[1], (uint64_t)l[2], (uint64_t)l[3], l[4]);

        if (postbag__witness_judge(&here, r[0] < 0 ? NULL : &record,
                l[0] < 0 ? NULL : &left) != all[i].verdict)
            fail_msg("%s", all[i].what);
    }
}

int main(void)
{
    return run_cases();
}
