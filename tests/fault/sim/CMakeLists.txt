# SPDX-License-Identifier: MIT
# The simulation: the real core and the real SQLite on a disk, a network and a
# clock of ours.  One thread, so the thread sanitizer has nothing to say of it.
if(POSTBAG_SANITIZE STREQUAL "thread")
  return()
endif()
file(GLOB memdisk CONFIGURE_DEPENDS ../../support/memdisk*.c)
add_library(postbag_sim STATIC
  acl.c backend.c model.c broker.c episode.c firmware.c invariants.c
  invariants_acl.c invariants_crashes.c invariants_rows.c observer.c marks.c
  operator.c port.c process.c replies.c stranger.c trials.c values.c wire.c world.c
  ${memdisk})
target_include_directories(postbag_sim PUBLIC
  ${CMAKE_CURRENT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/tests/support)
target_link_libraries(postbag_sim PRIVATE postbag postbag_build)
foreach(name episodes faults controls receipts batches)
  postbag_add_test(sim_${name} test_${name}.c postbag_sim)
  target_compile_definitions(sim_${name} PRIVATE
    SIM_SEEDS="${CMAKE_CURRENT_SOURCE_DIR}/seeds.txt")
  set_tests_properties(sim_${name} PROPERTIES TIMEOUT 3600 COST 300)
endforeach()

if(TARGET postbag_cli AND NOT CMAKE_CROSSCOMPILING)
  postbag_add_test(sim_setup test_setup.c
    postbag_sim postbag_unit_support postbag_cli_parts)
  add_dependencies(sim_setup postbag_cli)
  target_compile_definitions(sim_setup PRIVATE
    SIM_COMMAND="$<TARGET_FILE:postbag_cli>")
  set_tests_properties(sim_setup PROPERTIES TIMEOUT 3600 COST 300)
endif()

set_tests_properties(sim_episodes sim_faults PROPERTIES PROCESSORS 3)

postbag_add_test(sim_links test_links.c postbag_unit_support)
target_sources(sim_links PRIVATE radio.c)
set_tests_properties(sim_links PROPERTIES TIMEOUT 3600)
