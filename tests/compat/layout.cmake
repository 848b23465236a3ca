# SPDX-License-Identifier: MIT
# In any build with tests, cross builds included, the library compiles only if
# the released structs keep their layout.
file(GLOB layout_inputs CONFIGURE_DEPENDS
  ${PROJECT_SOURCE_DIR}/include/postbag/*.h
  ${CMAKE_CURRENT_LIST_DIR}/*/include.tar.gz)
add_custom_command(OUTPUT layout.c
  COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_LIST_DIR}/layout.py
    ${CMAKE_C_COMPILER} ${PROJECT_SOURCE_DIR}/include layout.c
  DEPENDS ${CMAKE_CURRENT_LIST_DIR}/layout.py ${layout_inputs} VERBATIM)
add_library(released_layout STATIC ${CMAKE_CURRENT_BINARY_DIR}/layout.c)
target_include_directories(released_layout PRIVATE ${PROJECT_SOURCE_DIR}/include)
target_link_libraries(released_layout PRIVATE postbag_build)
set_target_properties(released_layout PROPERTIES EXPORT_COMPILE_COMMANDS OFF)
add_dependencies(postbag released_layout)
