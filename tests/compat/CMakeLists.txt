# SPDX-License-Identifier: MIT
# The compatibility gate: what was written for a release, or stored by it, works
# with today's sources.  The files in 0.1.0/ come from that release and never
# change.
if(NOT TARGET postbag_cli)
  return()
endif()
set(release ${CMAKE_CURRENT_SOURCE_DIR}/0.1.0)
execute_process(COMMAND ${CMAKE_COMMAND} -E tar xf ${release}/include.tar.gz
  WORKING_DIRECTORY ${CMAKE_CURRENT_BINARY_DIR})
set(released_include ${CMAKE_CURRENT_BINARY_DIR}/include)

# The same firmware twice: as it was built for the release, and built today.
foreach(headers released current)
  add_executable(compat_firmware_${headers}
    ${release}/firmware.c ${release}/port.c ${release}/transport.c)
  target_link_libraries(compat_firmware_${headers} PRIVATE postbag postbag_build)
endforeach()
target_include_directories(compat_firmware_released BEFORE PRIVATE
  ${released_include})

set(environment
  POSTBAG_RELEASED_INCLUDE=${released_include}
  POSTBAG_FIRMWARE_RELEASED=$<TARGET_FILE:compat_firmware_released>
  POSTBAG_FIRMWARE_CURRENT=$<TARGET_FILE:compat_firmware_current>
  POSTBAG_LIBRARIES=$<TARGET_FILE:postbag>:$<TARGET_FILE:postbag_linux>:$<TARGET_FILE:postbag_paho>)
foreach(name abi cli databases firmware headers)
  postbag_add_process_test(compat_${name}
    ${CMAKE_CURRENT_SOURCE_DIR}/test_${name}.py)
  set_property(TEST compat_${name} APPEND PROPERTY ENVIRONMENT ${environment})
  postbag_label(quick compat_${name})
endforeach()
