# SPDX-License-Identifier: MIT
cmake_minimum_required(VERSION 3.16...4.4)
set(CMAKE_BUILD_TYPE MinSizeRel CACHE STRING "Build type")
project(firmware C)

set(POSTBAG_SOURCE "" CACHE PATH "Postbag's source; empty: use the installed Postbag")
option(FIRMWARE_TESTS "Build the unit tests, which need cmocka" ON)

set(CMAKE_RUNTIME_OUTPUT_DIRECTORY ${PROJECT_BINARY_DIR}/bin)
if(POSTBAG_SOURCE)
  add_subdirectory(${POSTBAG_SOURCE} postbag)
else()
  find_package(postbag 0.13 CONFIG)
  if(NOT postbag_FOUND)
    message(FATAL_ERROR "Install Postbag, or set POSTBAG_SOURCE.  For a cross build, "
      "run Postbag's port/dist/sdk, and use its toolchain file in a new build folder.")
  endif()
endif()
find_package(Threads REQUIRED)

set(CMAKE_C_STANDARD 11)
add_compile_options(-Wall -Wextra)
# A 32-bit CPU needs these for large files and for dates after 2038.
add_compile_definitions(_FILE_OFFSET_BITS=64 _TIME_BITS=64)

# This part has no drivers or network, so the tests run anywhere.
add_library(logic STATIC
  src/commands.c
  src/db.c
  src/dosing.c
  src/old_doses.c
  src/schema.c
  src/sensors.c
  src/settings.c)
target_include_directories(logic PUBLIC src)
target_link_libraries(logic PUBLIC postbag::linux postbag::postbag Threads::Threads)

add_executable(firmware src/main.c src/hardware.c src/sampling.c src/watchdog.c)
target_link_libraries(firmware PRIVATE logic postbag::paho)

configure_file(firmware.service.in firmware.service @ONLY)
install(TARGETS firmware DESTINATION bin)
install(FILES ${PROJECT_BINARY_DIR}/firmware.service DESTINATION lib/systemd/system)

if(FIRMWARE_TESTS)
  find_library(CMOCKA cmocka)
  if(NOT CMOCKA)
    message(FATAL_ERROR "Install libcmocka-dev, or give -DFIRMWARE_TESTS=OFF")
  endif()
  enable_testing()
  add_library(fixture OBJECT tests/fixture.c)
  target_link_libraries(fixture PUBLIC logic ${CMOCKA})
  foreach(name
      commands
      dosing
      schema
      sensors
      settings)
    add_executable(test_${name} tests/test_${name}.c)
    target_link_libraries(test_${name} PRIVATE fixture)
    add_test(NAME ${name} COMMAND test_${name})
  endforeach()
endif()
