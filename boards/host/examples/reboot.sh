#!/bin/sh
# SPDX-License-Identifier: MIT
# A program for exec: reboots the device once, and replies after the restart.
#
#     exec = reboot.sh COMMAND...
#
# The reboot cuts the first run short, so the relay runs this again.  A file
# tells that run whether the boot id has changed since the command began.
set -eu

state=$POSTBAG_DB.reboot
boot=$(cat "${BOOT_ID_FILE:-/proc/sys/kernel/random/boot_id}")
command=$POSTBAG_ARRIVAL-$POSTBAG_ID_HEX

if [ "$POSTBAG_ATTEMPT" -gt 1 ] && [ -s "$state" ]; then
    read -r old_command old_boot <"$state"
    if [ "$old_command" = "$command" ] && [ "$old_boot" != "$boot" ]; then
        printf rebooted
        exit 0
    fi
fi

echo "$command $boot" >"$state.new"
sync
mv "$state.new" "$state"
sync
"$@" >&2
# To exit with 0 would be to reply.  Wait for the shutdown, or the time limit.
exec sleep 86400
