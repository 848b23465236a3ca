# SPDX-License-Identifier: MIT
# cmake -DIN=source.c -DOUT=copy.c -P pack_sql.cmake
# Copies a source file with its SQL packed; see packed_sql.h.  Lines keep their
# numbers.
cmake_minimum_required(VERSION 3.16)

file(READ "${CMAKE_CURRENT_LIST_DIR}/packed_sql.c" words)
string(REGEX MATCHALL "\"[^\"\n]+\\\\0\"" words "${words}")
string(REGEX REPLACE "\"|\\\\0" "" words "${words}")
foreach(code RANGE 128 255)
  math(EXPR octal "${code} / 64 * 100 + ${code} / 8 % 8 * 10 + ${code} % 8")
  list(POP_FRONT words word_${octal})
  list(APPEND codes ${octal})
endforeach()

# Replaces adjacent literals with a packed one.  A format is left alone unless
# it takes only numbers, since its arguments could be users' text.
function(pack literals)
  string(REGEX REPLACE "\"[ \n]*\"|\"" "" sql "${${literals}}")
  string(LENGTH "${sql}" length)
  if(length LESS 24 OR sql MATCHES "%[^ l]|[^ -~]")
    return()
  endif()
  foreach(code IN LISTS codes)
    string(REPLACE "${word_${code}}" "\\${code}" sql "${sql}")
  endforeach()
  string(REGEX REPLACE "[^\n]" "" line_ends "${${literals}}")
  set(${literals} "\"\\001${sql}\\001\"${line_ends}" PARENT_SCOPE)
endfunction()

set(verb "(SELECT|INSERT|UPDATE|DELETE|REPLACE|CREATE|WITH) ")
set(text "[^\"\\\n]*")
# What precedes a literal that continues no other, and perhaps a comment.
set(opening "[(,={?:][ \n]*(/\\*[^*]*\\*/[ \n]*)?")

file(READ "${IN}" rest)
set(done "#line 1 \"${IN}\"\n")
# A file that calls SQLite directly is left alone.
string(FIND "${rest}" "<sqlite3.h>" direct)
while(direct LESS 0 AND
    rest MATCHES "(${opening})(\"${verb}${text}\"([ \n]*\"${text}\")*)")
  set(found "${CMAKE_MATCH_0}")
  set(before "${CMAKE_MATCH_1}")
  set(statement "${CMAKE_MATCH_3}")
  pack(statement)
  string(FIND "${rest}" "${found}" start)
  string(SUBSTRING "${rest}" 0 ${start} skipped)
  string(APPEND done "${skipped}${before}${statement}")
  string(LENGTH "${skipped}${found}" end)
  string(SUBSTRING "${rest}" ${end} -1 rest)
endwhile()
file(WRITE "${OUT}" "${done}${rest}")
