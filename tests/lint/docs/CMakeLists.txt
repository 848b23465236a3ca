# SPDX-License-Identifier: MIT
# The documents against what they speak of; the same whatever the sanitizer.
if(POSTBAG_SANITIZE OR NOT TARGET postbag_cli)
  return()
endif()
find_package(Python3 COMPONENTS Interpreter REQUIRED)

function(docs_test name script)
  add_test(NAME ${name} COMMAND ${Python3_EXECUTABLE}
    ${CMAKE_CURRENT_SOURCE_DIR}/${script} --postbag $<TARGET_FILE:postbag_cli>
    --build ${PROJECT_BINARY_DIR} --ctest ${CMAKE_CTEST_COMMAND}
    --cc ${CMAKE_C_COMPILER})
  set_tests_properties(${name} PROPERTIES TIMEOUT 300)
endfunction()
docs_test(docs check.py)
docs_test(docs_selftest selftest.py)

find_program(MOSQUITTO mosquitto PATHS /usr/sbin /usr/local/sbin REQUIRED)
set(support ${PROJECT_SOURCE_DIR}/tests/support)
set(pythonpath ${support}:${PROJECT_SOURCE_DIR}/tests/integration/cli)
foreach(name brokers guides tour)
  add_test(NAME docs_${name} COMMAND ${Python3_EXECUTABLE} -B
    ${CMAKE_CURRENT_SOURCE_DIR}/test_${name}.py)
endforeach()
set_tests_properties(docs_brokers docs_guides docs_tour PROPERTIES
  TIMEOUT 300 ENVIRONMENT
  "PYTHONPATH=${pythonpath};POSTBAG=$<TARGET_FILE:postbag_cli>;MOSQUITTO=${MOSQUITTO}")

# It is installed for tests/run --full.
find_program(POSTBAG_DOXYGEN doxygen)
if(POSTBAG_DOXYGEN OR "$ENV{POSTBAG_FULL}" STREQUAL "1")
  add_test(NAME docs_api COMMAND ${Python3_EXECUTABLE} -B
    ${CMAKE_CURRENT_SOURCE_DIR}/test_api.py)
  set_tests_properties(docs_api PROPERTIES TIMEOUT 300 SKIP_RETURN_CODE 77
    ENVIRONMENT
    "PYTHONPATH=${support};DOXYGEN=$<$<BOOL:${POSTBAG_DOXYGEN}>:${POSTBAG_DOXYGEN}>")
endif()
