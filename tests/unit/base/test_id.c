/* SPDX-License-Identifier: MIT */
/* Tests creating ids, and formatting and parsing their 36-character text. */
#include "sim_port.h"
#include "unit.h"

static const struct postbag_id sample = {{0x01, 0x23, 0x45, 0x67, 0x89, 0xab,
    0x4c, 0xde, 0x80, 0xff, 0xfe, 0xdc, 0xba, 0x98, 0x76, 0x50}};
static const char sample_text[] = "01234567-89ab-4cde-80ff-fedcba987650";

PLAIN_CASE(test_id_is_formatted_as_36_characters_of_text)
{
    char text[37];

    postbag_id_format(&sample, text);
    assert_string_equal(text, sample_text);
}

PLAIN_CASE(test_id_is_parsed_in_upper_and_lower_case)
{
    static const char *const texts[] = {sample_text,
        "01234567-89AB-4CDE-80FF-FEDCBA987650",
        "01234567-89aB-4CdE-80fF-FedCba987650"};

    for (size_t i = 0; i < COUNT(texts); i++) {
        struct postbag_id id = {{0}};

        assert_ok(postbag_id_parse(&id, texts[i]));
        assert_memory_equal(&id, &sample, sizeof(id));
    }
}

PLAIN_CASE(test_parse_refuses_invalid_text_and_keeps_the_output_unchanged)
{
    static const char *const texts[] = {
        "",
        "0",
        "01234567-89ab-4cde-80ff-fedcba98765",   /* too short */
        "01234567-89ab-4cde-80ff-fedcba9876500", /* too long */
        "0123456789ab4cde80fffedcba987650",      /* no dashes */
        "{1234567-89ab-4cde-80ff-fedcba98765}",
        "01234567-89ab-4cde-80ff-fedcba98765g",
        "01234567-89ab-4cde-80ff-fedcba9876 0",
        "0123456-789ab-4cde-80ff-fedcba987650", /* a dash too early */
        "01234567+89ab-4cde-80ff-fedcba987650",
        "01234567-89ab-4cde-80ff0fedcba987650",
        "01234567-89ab-4cde-80ff-fedcba9876\xff\xff",
    };
    struct postbag_id id = sample;

    for (size_t i = 0; i < COUNT(texts); i++)
        if (postbag_id_parse(&id, texts[i]) != POSTBAG_EINVAL)
            fail_msg("accepted: %s", texts[i]);
    assert_memory_equal(&id, &sample, sizeof(id));
}

PLAIN_CASE(test_id_functions_refuse_null_arguments)
{
    struct postbag_id id;
    struct sim_port sim;

    sim_port_init(&sim);
    assert_int_equal(postbag_id_parse(NULL, sample_text), POSTBAG_EINVAL);
    assert_int_equal(postbag_id_parse(&id, NULL), POSTBAG_EINVAL);
    assert_int_equal(postbag_id_new(NULL, &id), POSTBAG_EINVAL);
    assert_int_equal(postbag_id_new(&sim.port, NULL), POSTBAG_EINVAL);
}

PLAIN_CASE(test_id_creation_gives_distinct_ids_or_the_error_of_the_port)
{
    struct sim_port sim;
    struct postbag_id a;
    struct postbag_id b;

    sim_port_init(&sim);
    assert_ok(postbag_id_new(&sim.port, &a));
    assert_ok(postbag_id_new(&sim.port, &b));
    assert_memory_not_equal(&a, &b, sizeof(a));
    sim.fails[SIM_UUID] = POSTBAG_EIO;
    assert_int_equal(postbag_id_new(&sim.port, &a), POSTBAG_EIO);
}

int main(void)
{
    return run_cases();
}
