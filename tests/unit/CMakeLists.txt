# SPDX-License-Identifier: MIT
# What the tests share: a database in a folder of its own, a port without
# time, a transport without a network, and an engine on all three.
add_library(postbag_unit_support STATIC
  ../support/tempdb.c ../support/sim_port.c ../support/fake_transport.c
  ../support/relay.c
  ../support/memdisk.c ../support/memdisk_files.c ../support/memdisk_shm.c
  ../support/memdisk_time.c ../support/memdisk_vfs.c)
target_include_directories(postbag_unit_support PUBLIC
  ${PROJECT_SOURCE_DIR}/src ${PROJECT_SOURCE_DIR}/tests/support fixtures)
target_link_libraries(postbag_unit_support PRIVATE postbag_linux postbag
  postbag_build)

# Unit tests need no disk, and run faster in memory if it has a GiB to spare.
execute_process(COMMAND stat -f -c %a /dev/shm
  OUTPUT_VARIABLE shm_free_pages OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)

# tests/run --full runs the unit tests with the label asan under ASan alone, so
# its plain build leaves them out.
option(POSTBAG_TEST_WITHOUT_ASAN_UNITS "Omit the unit tests labelled asan" OFF)
# Every test_NAME.c is the test unit_test_NAME.
file(GLOB_RECURSE unit_tests CONFIGURE_DEPENDS test_*.c)
foreach(source ${unit_tests})
  # A race needs two threads: of the others this sanitizer has nothing to say.
  file(STRINGS ${source} threads LIMIT_COUNT 1
    REGEX "pthread_create|thread_start|postbag_start")
  if(POSTBAG_SANITIZE STREQUAL "thread" AND NOT threads)
    continue()
  endif()
  get_filename_component(name ${source} NAME_WE)
  postbag_read_labels(declared ${source})
  if(POSTBAG_TEST_WITHOUT_ASAN_UNITS AND (NOT declared OR asan IN_LIST declared))
    list(APPEND omitted ${source})
    continue()
  endif()
  postbag_add_test(unit_${name} ${source} postbag_unit_support)
  if(shm_free_pages GREATER 262144)
    set_tests_properties(unit_${name} PROPERTIES ENVIRONMENT TMPDIR=/dev/shm)
  endif()
  if(NOT declared)
    postbag_label(quick unit_${name})
    postbag_label(asan unit_${name})
  endif()
  if(threads)
    postbag_label(threads unit_${name})
  endif()
endforeach()
if(omitted)
  # This is never built.  It gives clang-tidy the flags for these files.
  add_library(omitted_unit_tests OBJECT EXCLUDE_FROM_ALL ${omitted})
  target_link_libraries(omitted_unit_tests PRIVATE postbag_unit_support postbag
    postbag_build)
endif()
if(TARGET unit_test_year)
  foreach(life 2:8 3:8 4:8 5:8 6:16 8:16 7:32 11:64)
    string(REPLACE ":" ";" seed_and_mib ${life})
    string(REPLACE ":" "_" name sim_year_${life})
    add_test(NAME ${name} COMMAND unit_test_year ${seed_and_mib})
    if(seed_and_mib MATCHES ";8$")
      postbag_label(prove ${name})
    else()
      postbag_label(search ${name})
    endif()
    if(shm_free_pages GREATER 262144)
      set_tests_properties(${name} PROPERTIES ENVIRONMENT TMPDIR=/dev/shm)
    endif()
  endforeach()
endif()
set_property(SOURCE schema/test_schema_sql.c PROPERTY COMPILE_DEFINITIONS
  SCHEMA_SQL="${PROJECT_SOURCE_DIR}/docs/schema.sql")
# They make any statement fail.
foreach(program no_statement no_statement_inbox no_statement_repair
    no_statement_salvage one_failure held_queue_refresh admin_upgrade refusal_table)
  if(TARGET unit_test_${program})
    postbag_wrap_sql(unit_test_${program})
  endif()
endforeach()
# They choose the SQLite version that the library sees (fixtures/reset_bug.h).
foreach(program checkpointer wal_file mutant_controls_db)
  if(TARGET unit_test_${program})
    target_link_options(unit_test_${program} PRIVATE
      LINKER:--wrap=postbag__db_library_version)
  endif()
endforeach()
