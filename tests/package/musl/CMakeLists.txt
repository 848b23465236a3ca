# SPDX-License-Identifier: MIT
# The gate's section `musl`.  Its builds stay in build/static, for the next run.
set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(out ${PROJECT_SOURCE_DIR}/build/static)
set(python ${CMAKE_COMMAND} -E env PYTHONPATH=${support} ${Python3_EXECUTABLE} -B)

# musl_job(NAME CPU COMMAND ...): it needs the static build for that CPU.
function(musl_job name cpu)
  postbag_add_job(musl_${name} prove musl_${name} ${ARGN})
  set_tests_properties(musl_${name} PROPERTIES FIXTURES_REQUIRED static_${cpu})
endfunction()

if(POSTBAG_SANITIZE OR CMAKE_CROSSCOMPILING)
  return()
endif()
foreach(cpu amd64 mipsel)
  postbag_add_job(musl_build_${cpu} prove musl_build_${cpu} port/dist/static ${cpu})
  set_tests_properties(musl_build_${cpu} PROPERTIES FIXTURES_SETUP static_${cpu})
  musl_job(command_${cpu} ${cpu} ${python} ${here}/test_command.py ${out} ${cpu})
endforeach()
musl_job(script amd64 ${python} ${here}/test_script.py ${out})
musl_job(suite amd64 ${here}/suite ${out})
musl_job(guest mipsel ${python} ${here}/guest/run.py ${out})
