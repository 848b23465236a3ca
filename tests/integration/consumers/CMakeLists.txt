# SPDX-License-Identifier: MIT
# Consumers to be copied, against the relay and mosquitto.  Nothing of theirs
# is compiled with a sanitizer.
if(NOT POSTBAG_WITH_PAHO OR POSTBAG_SANITIZE OR NOT TARGET postbag_cli)
  return()
endif()
postbag_find_tests(consumers postbag_add_process_test)
