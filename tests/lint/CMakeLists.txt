# SPDX-License-Identifier: MIT
# Rules about the sources; the same whatever the sanitizer.
if(POSTBAG_SANITIZE)
  return()
endif()
find_program(POSTBAG_CXX NAMES c++ g++ clang++ clang++-14)

function(lint_test name)
  add_test(NAME ${name} COMMAND ${ARGN} COMMAND_EXPAND_LISTS)
  set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 600)
endfunction()

set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(python ${Python3_EXECUTABLE} -B)
lint_test(lint_structure ${python} ${here}/structure.py)
lint_test(lint_sql ${python} ${here}/sql.py ${CMAKE_C_COMPILER})
lint_test(lint_embed ${python} ${here}/embed.py)
lint_test(lint_licence ${here}/licence)
lint_test(lint_core_calls ${here}/calls ${CMAKE_NM} core $<TARGET_OBJECTS:postbag>)
lint_test(headers_alone ${here}/headers ${CMAKE_C_COMPILER} ${POSTBAG_CXX})
lint_test(headers_cxx ${python} ${here}/cxx.py ${POSTBAG_CXX} ${CMAKE_NM})
lint_test(clang_format ${here}/format)
if(TARGET postbag_cli)
  lint_test(lint_other_calls ${here}/calls ${CMAKE_NM} other
    $<TARGET_OBJECTS:postbag_cli> $<TARGET_OBJECTS:postbag_cli_parts>
    $<TARGET_OBJECTS:postbag_linux>
    $<TARGET_OBJECTS:postbag_paho>)
  lint_test(lint_bridge_calls ${here}/calls ${CMAKE_NM} core
    $<TARGET_OBJECTS:postbag_bridge> $<TARGET_OBJECTS:postbag>)
  lint_test(board_conf ${here}/board_conf $<TARGET_FILE:postbag_cli>)
endif()

lint_test(lint_musl ${here}/musl ${CMAKE_C_COMPILER} ${PROJECT_BINARY_DIR})
lint_test(lint_scripts ${python} ${here}/scripts.py)
lint_test(lint_mutants ${python} ${here}/../fault/mutants/run --check)
lint_test(lint_tally ${python} ${here}/test_tally.py)
lint_test(lint_discovery ${python} ${here}/test_discovery.py)
lint_test(lint_selftest ${python} ${here}/test_lint.py)
lint_test(lint_proof_selftest ${python} ${here}/../prove/proof_selftest.py)
postbag_label(prove lint_musl lint_selftest lint_proof_selftest)
if(CMAKE_EXPORT_COMPILE_COMMANDS)
  lint_test(clang_tidy ${here}/tidy ${PROJECT_BINARY_DIR})
  set_tests_properties(clang_tidy PROPERTIES PROCESSORS 6)
  lint_test(clang_analyzer ${here}/tidy ${PROJECT_BINARY_DIR} --analyzer)
  set_tests_properties(clang_analyzer PROPERTIES PROCESSORS 6 TIMEOUT 3600)
  postbag_label(prove clang_analyzer)
endif()
# Other configurations lack some tests, which would count as omitted.
if(PROJECT_BINARY_DIR MATCHES "/build/(debug|prove)$" AND POSTBAG_HAVE_ENGINE)
  lint_test(lint_omissions ${python} ${here}/../prove/omissions.py
    ${PROJECT_BINARY_DIR})
endif()
