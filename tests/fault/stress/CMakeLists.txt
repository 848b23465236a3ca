# SPDX-License-Identifier: MIT
# Races that show only at full speed.
function(add_wal_reset name)
  add_executable(${name} wal_reset.c instant.c late_checkpoint.c ${ARGN})
  target_include_directories(${name} PRIVATE ${PROJECT_SOURCE_DIR}/src
    ${PROJECT_SOURCE_DIR}/tests/support)
  target_link_libraries(${name} PRIVATE postbag_linux postbag postbag_build
    Threads::Threads)
endfunction()

function(add_stress_test name)
  add_test(NAME stress_${name} COMMAND ${ARGN})
  set_tests_properties(stress_${name} PROPERTIES
    SKIP_RETURN_CODE 77 TIMEOUT 300 RUN_SERIAL ON)
endfunction()

add_wal_reset(test_wal_reset)
foreach(company alone foreign hostile)
  add_stress_test(wal_reset_${company} test_wal_reset ${company})
  postbag_label(prove stress_wal_reset_${company})
endforeach()

# Controls: the same with a checkpointer that lacks the guard, linked before
# the library's own; where SQLite has the bug (3.44.6 is the first without).
option(POSTBAG_STRESS_CONTROLS "Build the negative controls of the stress tests" OFF)
if(NOT POSTBAG_STRESS_CONTROLS OR POSTBAG_SANITIZE OR
    BUILD_SHARED_LIBS OR SQLite3_VERSION VERSION_GREATER_EQUAL 3.44.6)
  return()
endif()
set(checkpointer ${PROJECT_SOURCE_DIR}/src/maintenance/checkpointer.c)
foreach(variant unguarded unpinned)
  set(spoilt ${CMAKE_CURRENT_BINARY_DIR}/${variant}.c)
  add_custom_command(OUTPUT ${spoilt}
    COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/unguard.py
      ${variant} ${checkpointer} ${spoilt}
    DEPENDS unguard.py ${checkpointer})
  # what the change leaves unused is no news
  set_source_files_properties(${spoilt} PROPERTIES COMPILE_OPTIONS -w)
  add_wal_reset(test_wal_reset_${variant} ${spoilt})
endforeach()
add_stress_test(wal_reset_control_unguarded
  ${CMAKE_CURRENT_SOURCE_DIR}/control $<TARGET_FILE:test_wal_reset_unguarded>
  alone)
add_stress_test(wal_reset_control_unpinned
  ${CMAKE_CURRENT_SOURCE_DIR}/control $<TARGET_FILE:test_wal_reset_unpinned>
  hostile)
set_tests_properties(stress_wal_reset_control_unguarded
  stress_wal_reset_control_unpinned PROPERTIES TIMEOUT 600)

postbag_label(prove stress_wal_reset_control_unguarded
  stress_wal_reset_control_unpinned)
