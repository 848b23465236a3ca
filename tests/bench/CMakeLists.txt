# SPDX-License-Identifier: MIT
# The program that the script `run` measures with.  It counts allocations, which
# a sanitizer wants to do itself.
if(POSTBAG_SANITIZE OR NOT TARGET postbag_cli)
  return()
endif()
file(GLOB sources CONFIGURE_DEPENDS *.c)
add_executable(bench_work ${sources})
target_link_libraries(bench_work PRIVATE postbag_cli_parts
  postbag::mqtt postbag::uuid Threads::Threads postbag_build)
target_link_options(bench_work PRIVATE
  LINKER:--wrap=sqlite3_libversion_number)
