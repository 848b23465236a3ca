/* SPDX-License-Identifier: MIT */
/* Tests the certificate warnings that are logged when a link comes up. */
#include "link_fixture.h"

CASE_OF(set_up, tear_down, struct link_fixture *w,
    test_link_logs_expiring_and_expired_certificates)
{
    static const struct {
        int64_t left_s;
        const char *line;
    } all[] = {
        {31 * 86400, "<5>outbound link: connected (MQTT 5)"},
        {30 * 86400, "<4>outbound link: our certificate expires in 30 days"},
        {86399, "<4>outbound link: our certificate expires in less than 1 day"},
        {0, "<3>outbound link: our certificate has expired"},
        {-86400, "<3>outbound link: our certificate has expired"},
    };

    for (size_t i = 0; i < COUNT(all); i++) {
        w->t->link.own_certificate_end_s =
            w->sim.wall_ms / 1000 + all[i].left_s;
        bring_link_up(w);
        assert_string_equal(w->log, all[i].line);
        postbag__link_stop(&w->l);
    }
    w->t->link.server_certificate_end_s = w->sim.wall_ms / 1000 + 86400;
    bring_link_up(w);
    assert_string_equal(
        w->log, "<4>outbound link: the broker's certificate expires in 1 day");
}

int main(void)
{
    return run_cases();
}
