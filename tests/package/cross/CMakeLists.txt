# SPDX-License-Identifier: MIT
# What the script `run` starts on other CPUs, beside the command.
if(NOT POSTBAG_WITH_PAHO)
  return()
endif()
add_executable(cross_firmware firmware.c)
add_executable(cross_ids ../../support/ids.c)
foreach(program cross_firmware cross_ids)
  target_link_libraries(${program} PRIVATE
    postbag::paho postbag::linux postbag::postbag Threads::Threads postbag_build)
endforeach()
# As in a firmware, Paho is linked and comes before libuuid.
target_link_options(cross_ids PRIVATE LINKER:--undefined=postbag_paho_new)
