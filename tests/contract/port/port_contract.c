/* SPDX-License-Identifier: MIT */
/* Runs the groups of the contract suite, one file each. */
#include "port_contract.h"

#include "contract_groups.h"
#include "contract_support.h"

int port_contract_run(const struct postbag_port *under_test)
{
    int failed;

    port = under_test;
    failed = run_time_contract();
    if (failed != 0)
        return failed; /* the other groups depend on the clock */
    return run_wake_contract() + run_gate_contract() + run_file_contract();
}
