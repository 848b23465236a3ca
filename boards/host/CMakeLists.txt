# SPDX-License-Identifier: MIT
# The PC as a board: the firmware that ./demo runs, and the examples.
file(GLOB firmware_sources CONFIGURE_DEPENDS app/*.c)
list(REMOVE_ITEM firmware_sources ${CMAKE_CURRENT_SOURCE_DIR}/app/count_io.c)
add_executable(postbag_demo_firmware ${firmware_sources})
target_link_libraries(postbag_demo_firmware PRIVATE
  postbag::paho postbag::linux postbag::postbag postbag_build Threads::Threads)

add_library(postbag_count_io MODULE app/count_io.c)
set_target_properties(postbag_count_io PROPERTIES
  PREFIX "" LIBRARY_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
target_link_libraries(postbag_count_io PRIVATE postbag_build ${CMAKE_DL_LIBS})

add_executable(postbag_quickstart examples/quickstart.c)
target_link_libraries(postbag_quickstart PRIVATE
  postbag::paho postbag::linux postbag::postbag postbag_build)

add_executable(postbag_example_door examples/door.c)
target_link_libraries(postbag_example_door PRIVATE
  postbag::paho postbag::linux postbag::postbag postbag_build)

add_executable(postbag_example_gateway examples/gateway.c)
target_link_libraries(postbag_example_gateway PRIVATE
  postbag::paho postbag::linux postbag::postbag postbag_build)

add_executable(postbag_example_sensors examples/sensors.c)
target_link_libraries(postbag_example_sensors PRIVATE
  postbag::paho postbag::linux postbag::postbag postbag_build Threads::Threads)

add_executable(postbag_example_settings examples/settings.c)
target_link_libraries(postbag_example_settings PRIVATE
  postbag::paho postbag::linux postbag::postbag postbag_build)

add_executable(postbag_example_slow_command examples/slow_command.c)
target_link_libraries(postbag_example_slow_command PRIVATE
  postbag::paho postbag::linux postbag::postbag postbag_build)

add_executable(postbag_example_meter examples/meter/meter.c)
target_link_libraries(postbag_example_meter PRIVATE
  postbag::paho postbag::linux postbag::postbag postbag_build)

add_executable(postbag_example_barrier examples/barrier.c)
target_link_libraries(postbag_example_barrier PRIVATE
  postbag::paho postbag::linux postbag::postbag postbag_build)

add_executable(postbag_example_mainloop examples/mainloop.c)
target_link_libraries(postbag_example_mainloop PRIVATE
  postbag::paho postbag::linux postbag::postbag postbag_build)

# Plain SQL from C, run by tests/integration/test_examples.py.
foreach(name readings commands)
  add_executable(postbag_example_${name} examples/${name}.c)
  target_link_libraries(postbag_example_${name} PRIVATE
    postbag::sqlite postbag_build)
endforeach()

if(NOT POSTBAG_TESTS)
  return()
endif()
find_package(Python3 COMPONENTS Interpreter REQUIRED)
set(trial ${CMAKE_CURRENT_SOURCE_DIR}/trial)
add_test(NAME board_host_selftest
  COMMAND ${Python3_EXECUTABLE} ${trial}/selftest.py)
add_test(NAME board_host_quickstart
  COMMAND ${Python3_EXECUTABLE} ${trial}/quickstart.py ${PROJECT_BINARY_DIR}/bin)
set_tests_properties(board_host_selftest board_host_quickstart
  PROPERTIES TIMEOUT 60 LABELS asan)
# A sanitizer wants to be loaded first, as count_io does; the demo asks the
# command for the age of the oldest message.
if(TARGET postbag_cli AND NOT POSTBAG_SANITIZE)
  add_test(NAME board_host_demo
    COMMAND ${Python3_EXECUTABLE} ${trial}/run.py --bin ${PROJECT_BINARY_DIR}/bin)
  set_tests_properties(board_host_demo PROPERTIES TIMEOUT 180)
endif()
