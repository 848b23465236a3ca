# SPDX-License-Identifier: MIT
# POSTBAG_HARDEN: what makes a fault in memory end the process instead of
# serving an attacker.  tests/package/hardening looks for it in the files.
include(CheckCCompilerFlag)
include(CheckPIESupported)

check_pie_supported()
set(CMAKE_POSITION_INDEPENDENT_CODE ON)
target_compile_options(postbag_build INTERFACE -fstack-protector-strong)
target_link_options(postbag_build INTERFACE
  LINKER:-z,relro,-z,now,-z,noexecstack)

# A level that the packager chose stands.  Some compilers set one themselves.
if(NOT CMAKE_C_FLAGS MATCHES "_FORTIFY_SOURCE")
  target_compile_options(postbag_build INTERFACE
    -U_FORTIFY_SOURCE -D_FORTIFY_SOURCE=2)
endif()

# These exist for some CPUs only.
foreach(flag -fstack-clash-protection -fcf-protection
    -mbranch-protection=standard)
  string(MAKE_C_IDENTIFIER "POSTBAG_HAS${flag}" has)
  check_c_compiler_flag("-Werror ${flag}" ${has})
  if(${has})
    target_compile_options(postbag_build INTERFACE ${flag})
  endif()
endforeach()
