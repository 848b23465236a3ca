/* SPDX-License-Identifier: MIT */
/* Tests that `postbag verify` reports Postbag's tables, indexes, triggers and views
 * if they are missing or have been changed. */
#include "verify_world.h"

#define CASE(name) CASE_OF(set_up, tear_down, struct world *w, name)

CASE(test_verify_reports_missing_or_changed_schema_objects)
{
    static const struct damage_case all[] = {
        {"DROP TRIGGER outbox_newest",
            "schema: trigger outbox_newest is missing\n", 1},
        {"DROP INDEX outbox_held_due",
            "schema: index outbox_held_due is missing\n", 1},
        {"DROP VIEW outbox_status", "schema: view outbox_status is missing\n",
            1},
        {"DROP TABLE outbox_acks", "schema: table outbox_acks is missing\n", 5},
        {"DROP TABLE outbox_acks", "acks: no such table", 5},
        {"DROP TRIGGER outbox_frozen; CREATE TRIGGER outbox_frozen"
         " BEFORE UPDATE ON outbox BEGIN SELECT 1; END",
            "schema: trigger outbox_frozen is not as this library writes it\n",
            1},
        {"UPDATE outbox_meta SET value = 999 WHERE key = 'max_rows'",
            "schema: trigger outbox_limit_rows is not as this library writes "
            "it\n",
            1},
        {"UPDATE outbox_meta SET value = 0 WHERE key = 'max_rows'",
            "schema: trigger outbox_limit_rows ought to be gone\n", 1},
        {"UPDATE outbox_meta SET value = 9 WHERE key = 'max_payload'",
            "schema: trigger outbox_check is not as this library writes it\n",
            1},
        {"UPDATE outbox_dest SET profile = 'aws' WHERE name = 'cloud'",
            "schema: trigger outbox_profile_636C6F7564 is missing\n", 1},
        {"UPDATE outbox_dest SET profile = 'moon' WHERE name = 'cloud'",
            "schema cloud: there is no profile moon", 1},
    };

    CHECK_ALL(w, all);
}

CASE(test_verify_ignores_application_triggers_and_indexes)
{
    run(w, "CREATE TRIGGER mine AFTER INSERT ON outbox BEGIN SELECT 1; END;"
           "CREATE INDEX my_index ON outbox(topic)");
    assert_no_findings(w);
}

int main(void)
{
    return run_cases();
}
