# SPDX-License-Identifier: MIT
# tests/run --full: each stage is one test of this small project, so that
# ctest's closing line speaks for all of them.  They run in this order.
# tests/run --prove (POSTBAG_PROVE): what takes too long for every commit, each
# section alone.
cmake_minimum_required(VERSION 3.21)
project(postbag_stages LANGUAGES NONE)
enable_testing()
set(POSTBAG_ARCH "armhf,s390x,mipsel" CACHE STRING "CPUs of the cross builds")
option(POSTBAG_ARCH_ALONE "Those CPUs instead of the stages" OFF)
option(POSTBAG_PROVE "The sections of --prove instead of the stages" OFF)
get_filename_component(root ${CMAKE_CURRENT_SOURCE_DIR}/../.. ABSOLUTE)

function(stage name)
  add_test(NAME ${name} COMMAND ${ARGN} WORKING_DIRECTORY ${root})
  set_tests_properties(${name} PROPERTIES TIMEOUT 3000)
  set_property(GLOBAL APPEND PROPERTY stages ${name})
endfunction()

set(cross ${root}/tests/package/cross/run ${POSTBAG_NO_INSTALL})
if(POSTBAG_ARCH_ALONE)
  add_test(NAME cross COMMAND ${cross} ${POSTBAG_ARCH})
  return()
endif()

if(POSTBAG_PROVE)
  set(prove ${CMAKE_CURRENT_SOURCE_DIR}/prove)
  file(STRINGS ${CMAKE_CURRENT_SOURCE_DIR}/sections sections
    REGEX "^[a-z0-9_]+ \\^")
  foreach(section ${sections})
    string(REGEX MATCH "^([a-z0-9_]+) ([^ ]+)" found "${section}")
    stage(${CMAKE_MATCH_1} ${prove} ${CMAKE_MATCH_1}
      ${CMAKE_CURRENT_SOURCE_DIR}/stage debug -R ${CMAKE_MATCH_2})
  endforeach()
  stage(asan ${prove} asan ${CMAKE_CURRENT_SOURCE_DIR}/stage asan)
  stage(armhf ${prove} armhf ${cross} --unit lengthy armhf)
  stage(cpus ${prove} cpus ${cross} --turn 9 all,amalgamation)
  stage(valgrind ${prove} valgrind sh -c
    "tests/stages/stage debug -N && tests/stages/valgrind build/debug")
  stage(fuzz ${prove} fuzz ${root}/tests/fuzz/run --seconds 60)
  stage(packages ${prove} packages ${root}/tests/package/debian)
  # That the sources pass as they are, tests/run shows.
  foreach(part 1 2 3)
    stage(mutants_${part} ${prove} mutants_${part} ${root}/tests/fault/mutants/run
      --tested --part ${part}/3)
  endforeach()
  return()
endif()

foreach(flavour debug asan tsan clang)
  stage(${flavour} ${CMAKE_CURRENT_SOURCE_DIR}/stage ${flavour})
endforeach()
stage(coverage ${CMAKE_CURRENT_SOURCE_DIR}/coverage build/clang)
stage(clang_tidy ${root}/tests/lint/tidy build/clang)
stage(fuzz bash -o pipefail -c
  "tests/fuzz/run --seconds 5 | tee ${CMAKE_BINARY_DIR}/fuzz.log")
stage(cross ${cross} --turn 6 ${POSTBAG_ARCH},boards,static)
stage(bench ${root}/tests/bench/run ${POSTBAG_NO_INSTALL} --only counted)
if(EXISTS ${root}/tests/fault/mutants/run)
  # The stage debug has tested the sources as they are.  32 days try them all.
  stage(mutants bash -o pipefail -c
    "tests/fault/mutants/run --tested --turn 32 | tee ${CMAKE_BINARY_DIR}/mutants.log")
endif()

get_property(stages GLOBAL PROPERTY stages)
add_test(NAME tally COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/tally.py
  build/debug/tests.xml build/asan/tests.xml build/tsan/tests.xml
  build/clang/tests.xml
  WORKING_DIRECTORY ${root})
set_tests_properties(tally PROPERTIES DEPENDS "${stages}")
add_test(NAME proof COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/proof.py table
  build/debug/tests.xml ${CMAKE_BINARY_DIR}/mutants.log
  ${CMAKE_BINARY_DIR}/fuzz.log
  WORKING_DIRECTORY ${root})
set_tests_properties(proof PROPERTIES DEPENDS "${stages}")
