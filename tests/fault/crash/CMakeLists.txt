# SPDX-License-Identifier: MIT
# A disk whose power is cut, and what it leaves of a database.  One thread, so
# the thread sanitizer has nothing to say of it.
if(NOT POSTBAG_SANITIZE STREQUAL "thread")
  postbag_add_test(crash_memdisk test_memdisk.c postbag_unit_support)
  postbag_add_test(crash_memdisk_deaths test_memdisk_deaths.c
    postbag_unit_support)
  postbag_add_test(crash_memdisk_sqlite test_memdisk_sqlite.c
    postbag_unit_support)
  add_library(postbag_power_cut STATIC
    power_cut.c quick_heap.c outbox_cut.c outbox_look.c)
  target_include_directories(postbag_power_cut PRIVATE
    ${PROJECT_SOURCE_DIR}/src ${PROJECT_SOURCE_DIR}/tests/support)
  target_link_libraries(postbag_power_cut PRIVATE
    postbag_unit_support postbag_linux postbag postbag_build)
  foreach(name batches failed_sync inbox outbox keep rebuild receipts recovery salvage schema)
    postbag_add_test(crash_power_cut_${name} test_power_cut_${name}.c
      postbag_power_cut postbag_unit_support)
    target_include_directories(crash_power_cut_${name} PRIVATE
      ${PROJECT_SOURCE_DIR}/tests/unit/fixtures)
    set_tests_properties(crash_power_cut_${name} PROPERTIES PROCESSORS 3)
  endforeach()
  add_library(postbag_damage STATIC damage.c)
  target_include_directories(postbag_damage
    PUBLIC ${CMAKE_CURRENT_SOURCE_DIR} ${PROJECT_SOURCE_DIR}/tests/unit/fixtures)
  target_link_libraries(postbag_damage PRIVATE postbag_unit_support postbag
    postbag_build)
  postbag_add_test(crash_damage test_damage.c
    postbag_damage postbag_unit_support)
  target_sources(crash_damage PRIVATE damage_salvage.c)
endif()
postbag_label(asan crash_memdisk crash_memdisk_deaths crash_memdisk_sqlite
  crash_power_cut_schema)
postbag_label(prove crash_power_cut_keep crash_power_cut_recovery crash_damage
  crash_power_cut_batches)
# The firmware is killed at random points, by a message and by a command.
if(NOT POSTBAG_WITH_PAHO)
  return()
endif()
postbag_add_process_test(crash_kill ${CMAKE_CURRENT_SOURCE_DIR}/test_kill.py)
postbag_add_process_test(crash_killer ${CMAKE_CURRENT_SOURCE_DIR}/test_killer.py)
postbag_add_process_test(crash_poison ${CMAKE_CURRENT_SOURCE_DIR}/test_poison.py)
# POSTBAG_PROVE=1: thousands of kills.
foreach(name sigkill_firmware sigkill_relay)
  postbag_add_process_test(crash_${name}
    ${CMAKE_CURRENT_SOURCE_DIR}/test_${name}.py)
  set_tests_properties(crash_${name} PROPERTIES TIMEOUT 1200 COST 100)
endforeach()
if(NOT POSTBAG_SANITIZE)
  postbag_add_process_test(crash_syscalls
    ${CMAKE_CURRENT_SOURCE_DIR}/test_syscalls.py)
  set_tests_properties(crash_syscalls PROPERTIES TIMEOUT 1200 COST 100)
endif()
postbag_add_process_test(crash_fs_cut ${CMAKE_CURRENT_SOURCE_DIR}/test_fs_cut.py)
postbag_add_process_test(crash_fs_cut_board
  ${CMAKE_CURRENT_SOURCE_DIR}/test_board_cuts.py)
set(deaths Kills)
# A sanitizer would see the same code once more.
if(NOT POSTBAG_SANITIZE)
  list(APPEND deaths NoMmap Cuts)
endif()
foreach(how ${deaths})
  string(TOLOWER ${how} name)
  postbag_add_process_test(crash_single_process_${name}
    ${CMAKE_CURRENT_SOURCE_DIR}/test_single_process.py ${how})
endforeach()
set_tests_properties(crash_fs_cut PROPERTIES TIMEOUT 900)
set_tests_properties(crash_kill PROPERTIES TIMEOUT 600 COST 100)

postbag_label(quick crash_kill)
postbag_label(prove crash_syscalls crash_sigkill_relay crash_fs_cut_board)
