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
# The firmware is killed at random points, by a message and by a command.
if(POSTBAG_WITH_PAHO)
  postbag_find_tests(crash postbag_add_process_test)
endif()
