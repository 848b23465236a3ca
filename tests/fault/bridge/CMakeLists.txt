# SPDX-License-Identifier: MIT
# The bridge's simulation.  It has one thread.
if(NOT TARGET postbag_bridge OR POSTBAG_SANITIZE STREQUAL "thread")
  return()
endif()
postbag_add_test(sim_bridge test_bridge.c postbag_bridge)
target_sources(sim_bridge PRIVATE mock_broker.c ${support}/sim_port.c
  ${support}/tempdb.c)
postbag_wrap_sql(sim_bridge)
target_link_options(sim_bridge PRIVATE LINKER:--wrap=postbag__alloc
  LINKER:--wrap=postbag__resize)
add_test(NAME sim_bridge_failures COMMAND sim_bridge test_failing_*)
postbag_label(prove sim_bridge_failures)
set_tests_properties(sim_bridge sim_bridge_failures PROPERTIES TIMEOUT 3600)

foreach(way way_in way_out)
  postbag_add_test(sim_bridge_${way} test_${way}.c postbag_bridge)
  target_sources(sim_bridge_${way} PRIVATE mock_broker.c ${support}/sim_port.c
    ${support}/tempdb.c)
endforeach()
