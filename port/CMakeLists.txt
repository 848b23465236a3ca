# SPDX-License-Identifier: MIT
add_subdirectory(linux)
if(POSTBAG_WITH_PAHO)
  add_subdirectory(paho)
  # It joins the two, and a library of its own would change every link line.
  target_sources(postbag_paho PRIVATE app/app.c)
  target_link_libraries(postbag_paho PRIVATE postbag_linux)
endif()
if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/template/CMakeLists.txt)
  add_subdirectory(template)
endif()
