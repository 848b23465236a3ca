/* SPDX-License-Identifier: MIT */
/* Runs the tests that every port must pass.  Each group of tests has its own
   file. */
#include "port_contract.h"

#include "contract_groups.h"
#include "contract_support.h"

int port_contract_run(const struct postbag_port *under_test)
{
    int failed;

    port = under_test;
    failed = run_time_contract();
    if (failed != 0)
        /* The clock tests or other basic tests failed.  Skip the other groups,
           because they need a working clock. */
        return failed;
    return run_wake_contract() + run_gate_contract() + run_file_contract();
}
