# SPDX-License-Identifier: MIT
# Writes the gateway's rows of the table of remedies as initializers of struct
# remedy (state/remedies.h).  The table explains its own format.
function(postbag_write_remedies table out)
  set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${table}")
  file(READ "${table}" rows)
  string(REGEX REPLACE "\n#[^\n]*" "" rows "\n${rows}")
  string(REGEX REPLACE "\n +" " " rows "${rows}")

  # Drop what only the server and the manual need.
  string(REGEX REPLACE
    "\n\\[[a-z0-9_]+]\ngroup = (server|settings|alarms)(\n[a-z][^\n]*)*" ""
    rows "${rows}")
  string(REGEX REPLACE "\n(group|text|meaning|server|note) = [^\n]*" ""
    rows "${rows}")
  string(REGEX REPLACE "\\[([^]\n]+)]\\([^)\n]+\\)" "\\1" rows "${rows}")

  string(REGEX REPLACE "([\\\"?])" "\\\\\\1" rows "${rows}")
  string(REGEX REPLACE "\n([a-z_]+) = ([^\n]*)" "\n    .\\1 = \"\\2\","
    rows "${rows}")
  string(REGEX REPLACE "\n+\\[([a-z0-9_]+)]((\n [^\n]*)*)"
    "\n{.name = \"\\1\",\\2}," rows "${rows}")

  # The copy keeps its date unless it changes, which saves a compilation.
  file(WRITE "${out}.new" "${rows}")
  configure_file("${out}.new" "${out}" COPYONLY)
endfunction()
