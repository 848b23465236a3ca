# SPDX-License-Identifier: MIT
# The program that the script `run` measures with.  It counts allocations, which
# a sanitizer wants to do itself.
if(POSTBAG_SANITIZE OR NOT POSTBAG_WITH_PAHO)
  return()
endif()
file(GLOB sources CONFIGURE_DEPENDS *.c)
add_executable(bench_work ${sources} ${PROJECT_SOURCE_DIR}/src/cli/cmd/sink.c)
target_include_directories(bench_work PRIVATE ${PROJECT_SOURCE_DIR}/src/cli)
target_link_libraries(bench_work PRIVATE postbag::paho postbag::linux
  postbag::postbag postbag::mqtt postbag::uuid Threads::Threads postbag_build)
