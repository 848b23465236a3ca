# SPDX-License-Identifier: MIT
# Real file systems in an emulated amd64 guest.  ./make-image links the firmware;
# this target shows it to the compiler's warnings.
add_library(test_kernel_firmware OBJECT firmware.c)
target_include_directories(test_kernel_firmware PRIVATE
  ${PROJECT_SOURCE_DIR}/tests/support)
target_link_libraries(test_kernel_firmware PRIVATE
  postbag_paho postbag_linux postbag postbag_build)

# The guest has its own build, which no sanitizer sees.
if(POSTBAG_SANITIZE OR NOT CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
  return()
endif()
function(kernel_test name)
  postbag_add_process_test(${name} ${ARGN})
  set_tests_properties(${name} PROPERTIES TIMEOUT 3600 PROCESSORS 3
    RESOURCE_LOCK guest_image COST 1000)
endfunction()
postbag_find_tests(kernel kernel_test)
