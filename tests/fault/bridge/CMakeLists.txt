# SPDX-License-Identifier: MIT
# The bridge's simulation.  It has one thread.
if(NOT TARGET postbag_bridge OR POSTBAG_SANITIZE STREQUAL "thread")
  return()
endif()
postbag_add_test(sim_bridge test_bridge.c postbag_bridge)
target_sources(sim_bridge PRIVATE mock_broker.c ${support}/sim_port.c
  ${support}/tempdb.c)
set_tests_properties(sim_bridge PROPERTIES TIMEOUT 3600)
