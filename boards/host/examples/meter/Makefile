# SPDX-License-Identifier: MIT
PKG_CONFIG ?= pkg-config
CFLAGS ?= -O2 -Wall -Wextra

# These are the two lines to add to your own Makefile.
override CPPFLAGS += $(shell $(PKG_CONFIG) --cflags postbag)
override LDLIBS += $(shell $(PKG_CONFIG) --libs postbag)

meter: meter.c

.PHONY: clean
clean:
	$(RM) meter
