#!/bin/sh
# SPDX-License-Identifier: MIT
# A program for exec: reboots the device once, and replies after the restart.
#
#     exec = reboot.sh COMMAND...
#
# Send it with `--key reboot`, so that other commands do not wait for it.  Send
# it without a deadline, since the reboot could make it count as expired.
#
# The reboot cuts the first run short, so the relay runs this again.  A file
# tells that run whether the boot id has changed since the command began.  It
# has a line for each command, because others can start during the shutdown.
set -eu

state=$POSTBAG_DB.reboot
boot=$(cat "${BOOT_ID_FILE:-/proc/sys/kernel/random/boot_id}")
command=$POSTBAG_ARRIVAL-$POSTBAG_ID_HEX

touch "$state"
began=$(sed -n "s/^$command //p" "$state" | tail -n 1)
if [ "$POSTBAG_ATTEMPT" -gt 1 ] && [ "${began:-$boot}" != "$boot" ]; then
    printf rebooted
    exit 0
fi

earlier=$(sed -n "/ $boot\$/p" "$state")
{
    tail -n 99 "$state"
    echo "$command $boot"
} >"$state.new"
sync
mv "$state.new" "$state"
sync
# A system that is shutting down may refuse a second request.
"$@" >&2 || [ -n "$earlier" ]
# To exit with 0 would be to reply.  Wait for the shutdown, or the time limit.
exec sleep 86400
