#!/bin/sh
# SPDX-License-Identifier: MIT
# A program for exec: installs the firmware version that the payload names,
# reboots, and then replies with the result.
#
#     exec = update.sh VERSION_FILE INSTALLER REBOOT_COMMAND...
#
# Send it with `--key update`, so that other commands do not wait for it.  Send
# it without a deadline, since the reboot could make it count as expired.
#
# VERSION_FILE holds the running version.  `INSTALLER VERSION` writes the
# inactive slot; it must be safe to repeat after it was cut short.
#
# Other commands can start between two runs of one command.  So a file names
# the last command that began and, once it has installed, the boot id.
set -eu

running=$(cat "$1")
installer=$2
shift 2
wanted=$(tr '\0' '?') # the shell would drop a NUL
state=$POSTBAG_DB.update
boot=$(cat "${BOOT_ID_FILE:-/proc/sys/kernel/random/boot_id}")
command="$POSTBAG_ARRIVAL x$POSTBAG_ID_HEX"

record() {
    echo "$command $1" >"$state.new"
    sync
    mv "$state.new" "$state"
    sync
}

reply() {
    printf '{"status":"%s","version":"%s"}' "$1" "$running"
    exit 0
}

case $wanted in
'' | [!0-9A-Za-z]* | *[!0-9A-Za-z.+_-]*)
    echo "the payload is not a version"
    exit 65
    ;;
esac

last_arrival=0 last_id='' installed_in=''
if [ -s "$state" ]; then
    read -r last_arrival last_id installed_in <"$state"
fi

if [ "$POSTBAG_ATTEMPT" -gt 1 ] && [ "$last_arrival" -gt "$POSTBAG_ARRIVAL" ]; then
    reply superseded
elif [ "$installed_in" = "$boot" ]; then
    # An installed version waits for the restart, so leave the slot alone.  A
    # system that is shutting down may refuse a second request.
    "$@" >&2 || true
elif [ "$wanted" = "$running" ]; then
    record ''
    reply updated
elif [ "$POSTBAG_ATTEMPT" -gt 1 ] && [ -n "$installed_in" ] &&
    [ "$last_arrival $last_id" = "$command" ]; then
    # The boot loader fell back.  Installing again would be a boot loop.
    reply 'rolled back'
else
    record ''
    "$installer" "$wanted" >&2
    record "$boot"
    "$@" >&2
fi
# To exit with 0 would be to reply.  Wait for the shutdown, or the time limit.
exec sleep 86400
