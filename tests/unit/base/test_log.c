/* SPDX-License-Identifier: MIT */
/* Tests the lines that the application's log hook receives. */
#include "base/log.h"

#include "unit.h"

struct captured_log {
    struct postbag_log_line line;
    char text[400];
    unsigned lines;
};

static void capture_line(void *ctx, const struct postbag_log_line *line)
{
    struct captured_log *h = ctx;

    h->line = *line;
    (void)snprintf(h->text, sizeof(h->text), "%s", line->text);
    h->lines++;
}

PLAIN_CASE(test_log_hook_receives_the_level_code_and_text)
{
    struct captured_log h = {0};
    const struct log log = {.write = capture_line, .ctx = &h};

    postbag__log(&log, POSTBAG_LOG_WARNING, POSTBAG_ELINK, "link %d", 7);
    assert_int_equal(h.lines, 1);
    assert_int_equal(h.line.level, POSTBAG_LOG_WARNING);
    assert_int_equal(h.line.code, POSTBAG_ELINK);
    assert_int_equal(h.line.cause, 0);
    assert_string_equal(h.text, "link 7");
}

PLAIN_CASE(test_logged_fault_names_the_failed_operation)
{
    const struct postbag_fault fault = {
        .code = POSTBAG_ENOSPC, .cause = 13, .text = "disk full"};
    struct captured_log h = {0};
    const struct log log = {.write = capture_line, .ctx = &h};

    postbag__log_fault(&log, POSTBAG_LOG_ERROR, "save the cursor", &fault);
    assert_int_equal(h.line.level, POSTBAG_LOG_ERROR);
    assert_int_equal(h.line.code, POSTBAG_ENOSPC);
    assert_int_equal(h.line.cause, 13);
    assert_string_equal(h.text, "save the cursor: disk full");
}

PLAIN_CASE(test_log_line_that_is_too_long_is_cut)
{
    char longer[400];
    struct captured_log h = {0};
    const struct log log = {.write = capture_line, .ctx = &h};

    memset(longer, 'x', sizeof(longer) - 1);
    longer[sizeof(longer) - 1] = '\0';
    postbag__log(&log, POSTBAG_LOG_DEBUG, 0, "%s", longer);
    assert_int_equal(strlen(h.text), 255);
}

/* A call through the NULL hook would crash the test. */
PLAIN_CASE(test_log_without_a_hook_calls_nothing)
{
    const struct postbag_fault fault = {.code = POSTBAG_EIO};
    struct captured_log h = {0};
    const struct log log = {.write = NULL, .ctx = &h};

    postbag__log(&log, POSTBAG_LOG_ERROR, POSTBAG_EIO, "unheard");
    postbag__log_fault(&log, POSTBAG_LOG_ERROR, "unheard", &fault);
    assert_int_equal(h.lines, 0);
}

PLAIN_CASE(test_log_limit_allows_one_line_per_interval)
{
    struct log_limit limit = {0};

    assert_true(postbag__log_allow(&limit, 0, 100));
    assert_false(postbag__log_allow(&limit, 0, 100));
    assert_false(postbag__log_allow(&limit, 99, 100));
    assert_true(postbag__log_allow(&limit, 100, 100));
    assert_true(postbag__log_allow(&limit, 1000, 100));
    assert_false(postbag__log_allow(&limit, 1099, 100));
}

int main(void)
{
    return run_cases();
}
