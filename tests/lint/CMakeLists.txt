# SPDX-License-Identifier: MIT
# Rules about the sources; the same whatever the sanitizer.
if(POSTBAG_SANITIZE)
  return()
endif()
find_package(Python3 COMPONENTS Interpreter REQUIRED)
find_program(POSTBAG_CXX NAMES c++ g++ clang++ clang++-14)

function(lint_test name)
  add_test(NAME ${name} COMMAND ${ARGN} COMMAND_EXPAND_LISTS)
  set_tests_properties(${name} PROPERTIES SKIP_RETURN_CODE 77 TIMEOUT 120)
endfunction()

set(here ${CMAKE_CURRENT_SOURCE_DIR})
lint_test(lint_structure ${Python3_EXECUTABLE} ${here}/structure.py)
lint_test(headers_alone ${here}/headers ${CMAKE_C_COMPILER} ${POSTBAG_CXX})
lint_test(headers_cxx ${Python3_EXECUTABLE} ${here}/cxx.py ${POSTBAG_CXX}
  ${CMAKE_NM})
lint_test(clang_format ${here}/format)
if(TARGET postbag_cli)
  lint_test(board_conf ${here}/board_conf $<TARGET_FILE:postbag_cli>)
endif()
