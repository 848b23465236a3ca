# SPDX-License-Identifier: MIT
# A C++ firmware that linked SQLite, OpenSSL and a vendor's library before Postbag.
cmake_minimum_required(VERSION 3.16...4.4)
project(firmware)
find_package(OpenSSL REQUIRED)
find_package(postbag REQUIRED)
add_executable(firmware main.cpp)
target_link_libraries(firmware PRIVATE ${PROJECT_SOURCE_DIR}/libvendor.so sqlite3
  OpenSSL::Crypto postbag::paho postbag::linux postbag::postbag)
