# SPDX-License-Identifier: MIT
# Consumers to be copied, against the relay and mosquitto.  Nothing of theirs
# is compiled with a sanitizer.
if(NOT POSTBAG_WITH_PAHO OR POSTBAG_SANITIZE OR NOT TARGET postbag_cli)
  return()
endif()
foreach(name sqlite node receipts)
  postbag_add_process_test(consumers_${name}
    ${CMAKE_CURRENT_SOURCE_DIR}/test_${name}.py)
endforeach()
postbag_label(prove consumers_node)
if(POSTBAG_WITH_TLS)
  foreach(server Nats Nginx)
    string(TOLOWER consumers_${server} name)
    postbag_add_process_test(${name} ${CMAKE_CURRENT_SOURCE_DIR}/test_servers.py ${server})
    postbag_label(prove ${name})
  endforeach()
endif()
