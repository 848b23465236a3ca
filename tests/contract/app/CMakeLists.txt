# SPDX-License-Identifier: MIT
if(NOT TARGET postbag_test_rig OR NOT POSTBAG_WITH_TLS)
  return()
endif()
postbag_add_test(test_app test_app.c postbag_paho postbag_test_broker
  postbag_unit_support)
set_tests_properties(test_app PROPERTIES TIMEOUT 1400)

# It watches the library's calls of free, which needs a static link.
if(NOT BUILD_SHARED_LIBS)
  postbag_add_test(test_app_file test_app_file.c postbag_paho postbag_test_broker
    postbag_unit_support)
  target_link_options(test_app_file PRIVATE LINKER:--wrap=free)
  set_tests_properties(test_app_file PROPERTIES TIMEOUT 300)
endif()

if(TARGET postbag_cli AND NOT POSTBAG_SANITIZE)
  add_executable(app_open_file open_file.c)
  target_link_libraries(app_open_file PRIVATE postbag::paho postbag_build)
  add_test(NAME test_app_check COMMAND ${Python3_EXECUTABLE} -B
    ${CMAKE_CURRENT_SOURCE_DIR}/test_app_check.py $<TARGET_FILE:app_open_file>)
  set(environment
    PYTHONPATH=${support}:${PROJECT_SOURCE_DIR}/tests/integration/cli
    POSTBAG=$<TARGET_FILE:postbag_cli>)
  set_tests_properties(test_app_check PROPERTIES
    TIMEOUT 120 ENVIRONMENT "${environment}")
endif()

if(TARGET postbag_example_door AND TARGET postbag_cli AND NOT POSTBAG_SANITIZE)
  find_program(POSTBAG_CXX NAMES c++ g++ clang++)
  add_test(NAME test_app_readme COMMAND ${Python3_EXECUTABLE} -B
    ${CMAKE_CURRENT_SOURCE_DIR}/test_readme.py
    $<TARGET_FILE:postbag_example_door> ${POSTBAG_CXX})
  set(environment
    PYTHONPATH=${support}:${PROJECT_SOURCE_DIR}/tests/integration/cli
    POSTBAG=$<TARGET_FILE:postbag_cli>)
  set_tests_properties(test_app_readme PROPERTIES
    TIMEOUT 120 ENVIRONMENT "${environment}")
endif()
