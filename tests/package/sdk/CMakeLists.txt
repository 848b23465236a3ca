# SPDX-License-Identifier: MIT
# port/dist/sdk with two stand-ins.  The builds stay in build/sdk, for the next run.
if(POSTBAG_SANITIZE OR CMAKE_CROSSCOMPILING)
  return()
endif()
set(here ${CMAKE_CURRENT_SOURCE_DIR})
foreach(age old recent)
  set(name package_sdk_${age})
  postbag_add_job(${name}_build prove ${name} ${here}/prepare ${age})
  postbag_add_job(${name} prove ${name} ${CMAKE_COMMAND} -E env PYTHONPATH=${support}
    ${Python3_EXECUTABLE} -B ${here}/test_sdk.py ${age})
  set_tests_properties(${name}_build PROPERTIES FIXTURES_SETUP ${name})
  set_tests_properties(${name} PROPERTIES FIXTURES_REQUIRED ${name})
endforeach()
