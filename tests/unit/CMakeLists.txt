# SPDX-License-Identifier: MIT
# What the tests share: a database in a folder of its own, a port without
# time, a transport without a network, and an engine on all three.
add_library(postbag_unit_support STATIC
  ../support/tempdb.c ../support/sim_port.c ../support/fake_transport.c
  ../support/relay.c
  ../support/memdisk.c ../support/memdisk_files.c ../support/memdisk_shm.c
  ../support/memdisk_time.c ../support/memdisk_vfs.c)
target_include_directories(postbag_unit_support PUBLIC
  ${PROJECT_SOURCE_DIR}/src ${PROJECT_SOURCE_DIR}/tests/support)
target_link_libraries(postbag_unit_support PRIVATE postbag_linux postbag
  postbag_build)

file(GLOB unit_tests CONFIGURE_DEPENDS test_*.c)
foreach(source ${unit_tests})
  # A race needs two threads: of the others this sanitizer has nothing to say.
  file(STRINGS ${source} threads LIMIT_COUNT 1
    REGEX "pthread_create|thread_start|postbag_start")
  if(POSTBAG_SANITIZE STREQUAL "thread" AND NOT threads)
    continue()
  endif()
  get_filename_component(name ${source} NAME_WE)
  postbag_add_test(unit_${name} ${source} postbag_unit_support)
endforeach()
# They are of the version after this one.
foreach(program admin_upgrade backfill migrations)
  if(TARGET unit_test_${program})
    target_sources(unit_test_${program} PRIVATE ../support/next_migrations.c)
  endif()
endforeach()
# They make any statement fail.
foreach(program no_statement no_statement_inbox no_statement_salvage
    one_failure sender_look admin_upgrade backfill)
  if(TARGET unit_test_${program})
    postbag_wrap_sql(unit_test_${program})
  endif()
endforeach()
# Days of a simulated clock: seconds of a processor, minutes of an emulated one.
foreach(name engine_outages sender_coalesce sender_revive sender_settle
        sender_silence sender_suspect sender_trial_deaths verify_values)
  if(TEST unit_test_${name})
    set_tests_properties(unit_test_${name} PROPERTIES LABELS costly)
  endif()
endforeach()
# More than a second of a processor.  They try the same on every CPU, again and
# again: on an emulated one only with --prove.
foreach(name coalesce_store detach housekeeper inbox_keep lane limit_drops
        lost_store no_statement no_statement_inbox no_statement_salvage
        sender_bound
        sender_expire sender_keys sender_lanes sender_mixed sender_profile
        sender_seen sender_throttle sender_trial sender_trial_held verify)
  if(TEST unit_test_${name})
    set_tests_properties(unit_test_${name} PROPERTIES LABELS lengthy)
  endif()
endforeach()
