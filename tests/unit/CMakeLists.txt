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

# Every test_NAME.c is the test unit_test_NAME, in the quick tier unless it is
# listed here.
set(full_tier attempt_coalesce quarantine_mixed puback puback_throttle
  refusal_table refused_backlog refused_kept refused_recovery small_disk)
set(prove_tier engine_outages no_statement no_statement_repair
  no_statement_salvage disk_budget held_limit_dead poison_crash_counts
  quarantine_silence refused_hang_ups refused_topics year)
# These take a quarter of the unit tests' time under ASan, so only the gate runs
# them there.
set(slow_asan detach expiry expiry_first_seen held_queue_bound held_queue_requeue
  poison_crash purger receipts_copies recovery single_connection verify
  verify_values wal_file)
# tests/run --full runs all other unit tests under ASan alone, so its plain
# build leaves them out.
option(POSTBAG_TEST_WITHOUT_ASAN_UNITS "Omit the unit tests labelled asan" OFF)
set(not_in_asan ${full_tier} ${prove_tier} ${slow_asan})
file(GLOB_RECURSE unit_tests CONFIGURE_DEPENDS test_*.c)
foreach(source ${unit_tests})
  # A race needs two threads: of the others this sanitizer has nothing to say.
  file(STRINGS ${source} threads LIMIT_COUNT 1
    REGEX "pthread_create|thread_start|postbag_start")
  if(POSTBAG_SANITIZE STREQUAL "thread" AND NOT threads)
    continue()
  endif()
  get_filename_component(name ${source} NAME_WE)
  string(REGEX REPLACE "^test_" "" module ${name})
  if(POSTBAG_TEST_WITHOUT_ASAN_UNITS AND NOT module IN_LIST not_in_asan)
    list(APPEND omitted ${source})
    continue()
  endif()
  postbag_add_test(unit_${name} ${source} postbag_unit_support)
  if(shm_free_pages GREATER 262144)
    set_tests_properties(unit_${name} PROPERTIES ENVIRONMENT TMPDIR=/dev/shm)
  endif()
  if(module IN_LIST prove_tier)
    postbag_label(prove unit_${name})
  elseif(module IN_LIST slow_asan)
    postbag_label(quick unit_${name})
    postbag_label(slow_asan unit_${name})
  elseif(NOT module IN_LIST full_tier)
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
