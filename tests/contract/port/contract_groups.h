/* SPDX-License-Identifier: MIT */
/* Each function runs one group of the tests that every port must pass, and
   returns the number of failed tests. */
#ifndef POSTBAG_CONTRACT_GROUPS_H
#define POSTBAG_CONTRACT_GROUPS_H

int run_time_contract(void);
int run_wake_contract(void);
int run_gate_contract(void);
int run_file_contract(void);

#endif
