# SPDX-License-Identifier: MIT
# Hostile input.  Each target runs its corpus as a test; with POSTBAG_FUZZ=ON
# (clang) the same program looks for more, see tests/fuzz/run.
option(POSTBAG_FUZZ "Link the fuzz targets with libFuzzer" OFF)

# A corpus is corpus/NAME.tar.gz, and the reproducers of past bugs in corpus/NAME/.
function(postbag_add_fuzz name)
  set(corpus ${CMAKE_CURRENT_SOURCE_DIR}/corpus/${name})
  set(unpacked ${CMAKE_CURRENT_BINARY_DIR}/corpus/${name})
  file(REMOVE_RECURSE ${unpacked})
  file(MAKE_DIRECTORY ${unpacked})
  execute_process(COMMAND ${CMAKE_COMMAND} -E tar xf ${corpus}.tar.gz
    WORKING_DIRECTORY ${unpacked})
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${corpus}.tar.gz)
  file(GLOB reproducers LIST_DIRECTORIES true ${corpus})

  add_executable(fuzz_${name} fuzz_${name}.c fuzz.c)
  target_include_directories(fuzz_${name} PRIVATE
    ${PROJECT_SOURCE_DIR}/tests/support)
  target_link_libraries(fuzz_${name} PRIVATE ${ARGN} postbag_linux postbag
    postbag_build Threads::Threads)
  if(POSTBAG_FUZZ)
    target_link_options(fuzz_${name} PRIVATE -fsanitize=fuzzer)
    return()
  endif()
  target_sources(fuzz_${name} PRIVATE replay.c)
  add_test(NAME fuzz_${name} COMMAND fuzz_${name} ${unpacked} ${reproducers})
  set_tests_properties(fuzz_${name} PROPERTIES TIMEOUT 300)
  postbag_label(asan fuzz_${name})
  postbag_label(gate fuzz_${name})
endfunction()

foreach(name text jsonobject identity envelope)
  postbag_add_fuzz(${name})
  target_include_directories(fuzz_${name} PRIVATE ${PROJECT_SOURCE_DIR}/src)
endforeach()
postbag_add_fuzz(rows postbag_unit_support ${CMOCKA_LIBRARY})
target_include_directories(fuzz_rows PRIVATE ${PROJECT_SOURCE_DIR}/src)
if(POSTBAG_WITH_PAHO)
  postbag_add_fuzz(broker postbag_paho)
  if(TEST fuzz_broker)
    # what is still queued in Paho when a link dies leaks there
    set(leaks ${PROJECT_SOURCE_DIR}/tests/contract/transport/paho_leaks.supp)
    set_tests_properties(fuzz_broker PROPERTIES ENVIRONMENT
      "LSAN_OPTIONS=suppressions=${leaks}:print_suppressions=0")
  endif()
endif()
if(TARGET postbag_cli)
  postbag_add_fuzz(config postbag_cli_parts)
  postbag_add_fuzz(args postbag_cli_parts)
endif()

# The back end is in Python, so a seeded program damages the inputs of its decoder.
if(NOT POSTBAG_SANITIZE AND NOT CMAKE_CROSSCOMPILING
    AND Python3_VERSION VERSION_GREATER_EQUAL 3.11)
  set(fuzzer ${Python3_EXECUTABLE} -B ${CMAKE_CURRENT_SOURCE_DIR}/fuzz_bundle.py)
  add_test(NAME fuzz_bundle COMMAND ${fuzzer} 2000)
  add_test(NAME fuzz_bundle_long COMMAND ${fuzzer} 200000)
  postbag_label(search fuzz_bundle_long)
  postbag_add_environment(
    "PYTHONPATH=${PROJECT_SOURCE_DIR}/port/backend:${PROJECT_SOURCE_DIR}/tests/support"
    fuzz_bundle fuzz_bundle_long)
endif()

postbag_add_job(fuzzers search fuzz ${CMAKE_CURRENT_SOURCE_DIR}/run --seconds 60)
