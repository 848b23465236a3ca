# SPDX-License-Identifier: MIT
SUMMARY = "Transactional outbox and inbox for gateways: SQLite and MQTT"
SECTION = "libs"
LICENSE = "MIT"
LIC_FILES_CHKSUM = "file://LICENSE;md5=7981965b8354521a4eb0f3eab0b282ee"

DEPENDS = "paho-mqtt-c sqlite3 util-linux-libuuid"

# The sources are those of the checkout that this layer lies in, so that
# pinning the layer pins them.
FILESEXTRAPATHS:prepend := "${THISDIR}/../../../../../..:"
SRC_URI = "\
    file://CMakeLists.txt;subdir=${BP} \
    file://LICENSE;subdir=${BP} \
    file://include;subdir=${BP} \
    file://port;subdir=${BP} \
    file://src;subdir=${BP} \
"

inherit cmake systemd useradd

# WebSocket and proxies need tls too.  For a pkcs11: key, add pkcs11-provider
# or libp11 to the image.
PACKAGECONFIG ??= "tls tools zlib"
PACKAGECONFIG[tls] = "-DPOSTBAG_WITH_TLS=ON,-DPOSTBAG_WITH_TLS=OFF,openssl"
PACKAGECONFIG[tools] = "-DPOSTBAG_TOOLS=ON,-DPOSTBAG_TOOLS=OFF"
PACKAGECONFIG[zlib] = "-DPOSTBAG_WITH_ZLIB=ON,-DPOSTBAG_WITH_ZLIB=OFF,zlib"

EXTRA_OECMAKE = "\
    -DBUILD_SHARED_LIBS=ON \
    -DPOSTBAG_BOARDS=OFF \
    -DPOSTBAG_TESTS=OFF \
    -DPOSTBAG_SYSTEMD_UNIT_DIR=${systemd_system_unitdir} \
"

do_install:append() {
	if ${@bb.utils.contains('PACKAGECONFIG', 'tools', 'true', 'false', d)}; then
		install -d ${D}${sysconfdir}/postbag
		install -d ${D}${localstatedir}/lib
		install -d -m 2775 -g postbag ${D}${localstatedir}/lib/postbag
	fi
}

PACKAGE_BEFORE_PN = "${PN}-tools ${PN}-relay"
FILES:${PN}-tools = "${bindir}/postbag ${datadir}/postbag"
FILES:${PN}-relay = "${systemd_system_unitdir} ${sysconfdir}/postbag ${localstatedir}/lib/postbag"
RDEPENDS:${PN}-relay = "${PN}-tools"

USERADD_PACKAGES = "${PN}-relay"
USERADD_PARAM:${PN}-relay = "--system --no-create-home --home-dir /nonexistent \
    --shell /bin/false --user-group postbag"

# A template: the image enables an instance for each of its configurations.
SYSTEMD_PACKAGES = "${@bb.utils.contains('PACKAGECONFIG', 'tools', '${PN}-relay', '', d)}"
SYSTEMD_SERVICE:${PN}-relay = "postbag-relay@.service"
SYSTEMD_AUTO_ENABLE:${PN}-relay = "disable"
