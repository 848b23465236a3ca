################################################################################
#
# postbag
#
################################################################################

# SPDX-License-Identifier: MIT

# The sources are those of the checkout that this tree lies in.
POSTBAG_VERSION = 0.14.0
POSTBAG_SITE = $(BR2_EXTERNAL_POSTBAG_PATH)/../../..
POSTBAG_SITE_METHOD = local
POSTBAG_OVERRIDE_SRCDIR_RSYNC_EXCLUSIONS = --exclude /build
POSTBAG_LICENSE = MIT
POSTBAG_LICENSE_FILES = LICENSE
POSTBAG_INSTALL_STAGING = YES
POSTBAG_SUPPORTS_IN_SOURCE_BUILD = NO
POSTBAG_DEPENDENCIES = paho-mqtt-c sqlite util-linux
POSTBAG_CONF_OPTS = -DPOSTBAG_BOARDS=OFF -DPOSTBAG_TESTS=OFF

# Not in Config.in: what selects SQLite cannot depend on one of its options.
ifeq ($(BR_BUILDING)$(BR2_PACKAGE_POSTBAG)$(BR2_PACKAGE_SQLITE_NO_SYNC),yyy)
$(error With BR2_PACKAGE_SQLITE_NO_SYNC a power cut loses Postbag's messages)
endif

ifeq ($(BR2_PACKAGE_POSTBAG_TLS),y)
POSTBAG_DEPENDENCIES += openssl
POSTBAG_CONF_OPTS += -DPOSTBAG_WITH_TLS=ON
else
POSTBAG_CONF_OPTS += -DPOSTBAG_WITH_TLS=OFF
endif

ifeq ($(BR2_PACKAGE_POSTBAG_ZLIB),y)
POSTBAG_DEPENDENCIES += zlib
POSTBAG_CONF_OPTS += -DPOSTBAG_WITH_ZLIB=ON
else
POSTBAG_CONF_OPTS += -DPOSTBAG_WITH_ZLIB=OFF
endif

ifeq ($(BR2_PACKAGE_POSTBAG_TOOLS),y)
POSTBAG_CONF_OPTS += -DPOSTBAG_TOOLS=ON

define POSTBAG_USERS
	postbag -1 postbag -1 * - - - Postbag relay
endef

define POSTBAG_PERMISSIONS
	/var/lib/postbag d 2775 root postbag - - - - -
endef
else
POSTBAG_CONF_OPTS += -DPOSTBAG_TOOLS=OFF
endif

ifeq ($(BR2_INIT_SYSTEMD),y)
POSTBAG_CONF_OPTS += -DPOSTBAG_SYSTEMD_UNIT_DIR=lib/systemd/system
endif

$(eval $(cmake-package))
