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

# CI has a 32-bit CPU.  The gate adds a big-endian one and arm64, with a share of
# the unit tests on the shipped build.  The search has every target, with all of
# them.
set(run ${CMAKE_CURRENT_SOURCE_DIR}/run)
postbag_add_job(cross_share prove s390x ${run} --share 16 --no-traps s390x)
postbag_add_job(cross_share_arm64 prove cross ${run} --share 16 --no-traps arm64)
file(STRINGS ${PROJECT_SOURCE_DIR}/boards/cpus cpus REGEX "^[a-z]")
list(TRANSFORM cpus REPLACE " .*" "")
foreach(target ${cpus} boards static amalgamation)
  postbag_add_job(cross_all_${target} search cross ${run} --unit all ${target})
endforeach()
