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
        /* The other groups of tests need a working clock, so skip them. */
        return failed;
    return run_wake_contract() + run_gate_contract() + run_file_contract();
}
