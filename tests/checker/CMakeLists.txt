# SPDX-License-Identifier: MIT
# The black-box checker (docs/testing.md).
#
# - Some seeds imitate a wrong ACL or size limit, in the ways that real brokers
#   refuse (plan.py).  They fail if allowed messages wait too long.
# - Half of the seeds that start with receipts use postbag-backend, and the others
#   use the example back end.  For half of the relays, the proxy adds pauses to the
#   answers.  The even seeds keep their messages for a week.
# - Three in five of the seeds with postbag-backend send bundles.
# - One seed in four starts from the file of `setup --remote`, with postbag-backend.
# - About a third of the seeds run on an emulated SD card, beside an application
#   that commits five times a second.  They fail if its commits wait longer than
#   progress_model.py allows, not counting the card's stalls.  Alarms and commands
#   are timed too, once the faults have ended.  `--card poor` puts other seeds on a
#   card, unless they have a small disk.
if(NOT POSTBAG_WITH_PAHO OR POSTBAG_SANITIZE OR NOT TARGET postbag_cli)
  return()
endif()
postbag_find_tests(checker postbag_add_process_test)
postbag_add_process_test(checker_seeds ${CMAKE_CURRENT_SOURCE_DIR}/run)
postbag_add_process_test(checker_forward ${CMAKE_CURRENT_SOURCE_DIR}/run
  --suite forward)
postbag_add_process_test(checker_commands ${CMAKE_CURRENT_SOURCE_DIR}/run
  --suite commands)
# Each runs many seeds at once, with dozens of processes. They run alone, because
# a test beside them gets too little CPU time to meet its deadlines.
set_tests_properties(checker_seeds checker_forward checker_commands
  PROPERTIES TIMEOUT 3000 COST 100 RUN_SERIAL ON)
postbag_add_process_test(checker_flow ${CMAKE_CURRENT_SOURCE_DIR}/flow.py)
# Beside other tests, its relay gets too little CPU to checkpoint in time.
set_tests_properties(checker_flow PROPERTIES TIMEOUT 3000 RUN_SERIAL ON)
postbag_label(prove checker_flow)
