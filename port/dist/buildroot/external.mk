# SPDX-License-Identifier: MIT
include $(BR2_EXTERNAL_POSTBAG_PATH)/package/postbag/postbag.mk

# What Postbag needs of other packages.
ifeq ($(BR2_PACKAGE_POSTBAG),y)
# That build of Paho can abort after a failed write (docs/porting.md).
# CMake takes the last value given.
PAHO_MQTT_C_CONF_OPTS += -DPAHO_HIGH_PERFORMANCE=FALSE
# SQLite would call fsync, which also writes the file's times at each commit.
SQLITE_CFLAGS += -DHAVE_FDATASYNC
endif
