#!/bin/sh
# SPDX-License-Identifier: MIT
# A program for exec: installs the firmware version that the payload names,
# reboots, and then replies with the result.
#
#     exec = update.sh VERSION_FILE INSTALLER REBOOT_COMMAND...
#
# VERSION_FILE holds the running version.  `INSTALLER VERSION` writes the
# inactive slot; it must be safe to repeat after it was cut short.
set -eu

running=$(cat "$1")
installer=$2
shift 2
wanted=$(cat)
state=$POSTBAG_DB.update
boot=$(cat "${BOOT_ID_FILE:-/proc/sys/kernel/random/boot_id}")
command=$POSTBAG_ARRIVAL-$POSTBAG_ID_HEX

case $wanted in
'' | [!0-9A-Za-z]* | *[!0-9A-Za-z.+_-]*)
    echo "the payload is not a version" >&2
    exit 65
    ;;
"$running")
    printf '{"status":"updated","version":"%s"}' "$running"
    exit 0
    ;;
esac

old_command='' old_boot=''
if [ "$POSTBAG_ATTEMPT" -gt 1 ] && [ -s "$state" ]; then
    read -r old_command old_boot <"$state"
fi
if [ "$old_command" != "$command" ]; then
    "$installer" "$wanted" >&2
    echo "$command $boot" >"$state.new"
    sync
    mv "$state.new" "$state"
    sync
elif [ "$old_boot" != "$boot" ]; then
    # The boot loader fell back.  Installing again would be a boot loop.
    printf '{"status":"rolled back","version":"%s"}' "$running"
    exit 0
fi
"$@" >&2
# To exit with 0 would be to reply.  Wait for the shutdown, or the time limit.
exec sleep 86400
