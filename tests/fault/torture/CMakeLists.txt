# SPDX-License-Identifier: MIT
# Each call below the library fails in its turn.  One thread, so the thread
# sanitizer has nothing to say of it.
if(POSTBAG_SANITIZE STREQUAL "thread")
  return()
endif()
add_library(postbag_torture STATIC contract.c ending.c furnish.c injector.c
  scenarios.c scenarios_actions.c scenarios_admin.c scenarios_engine.c scenarios_inbox.c
  scenarios_receipts.c scenarios_remote.c scenarios_repair.c scenarios_requests.c scenarios_salvage.c
  scenarios_texts.c scenarios_upkeep.c scenarios_writer.c main.c fixture.c testdb.c
  torture.c)
target_compile_definitions(postbag_torture PRIVATE
  POSTBAG_INCLUDE_DIR="${PROJECT_SOURCE_DIR}/include/postbag")
target_include_directories(postbag_torture PUBLIC ${CMAKE_CURRENT_SOURCE_DIR}
  ${PROJECT_SOURCE_DIR}/tests/support)
target_link_libraries(postbag_torture PRIVATE postbag_unit_support
  postbag_linux postbag postbag_build)
if(POSTBAG_WITH_PAHO)
  target_compile_definitions(postbag_torture PRIVATE TORTURE_PAHO)
  target_link_libraries(postbag_torture PRIVATE postbag_paho)
endif()
function(postbag_add_torture name)
  postbag_add_test(torture_${name} ${name}.c postbag_torture
    postbag_unit_support)
  set_tests_properties(torture_${name} PROPERTIES PROCESSORS 3)
endfunction()
postbag_add_torture(sqlite_memory)
postbag_add_torture(own_memory)
postbag_add_torture(ports)
postbag_add_torture(busy)
target_link_options(torture_own_memory PRIVATE LINKER:--wrap=malloc
  LINKER:--wrap=calloc LINKER:--wrap=realloc LINKER:--wrap=strdup)
postbag_add_torture(disk)
postbag_add_torture(statements)
postbag_wrap_sql(torture_statements)
# All scenarios take a quarter of an hour, so the gate has those of the main paths.
add_test(NAME torture_statements_share COMMAND torture_statements
  put own_transaction claim pull inbox_add open relay commands action)
set_tests_properties(torture_statements_share PROPERTIES PROCESSORS 3 COST 1000)
postbag_label(prove torture_statements_share)
postbag_add_torture(selftest)
