#!/bin/sh
# SPDX-License-Identifier: MIT
# pull.sh POSTBAG DB LOG: the manual's script that pulls, in a loop.
postbag=$1 db=$2 log=$3
export POSTBAG_CONSUMER=script
# Logs the seconds since boot at which a call of postbag has committed.
note_commit() {
    read -r now _ </proc/uptime
    echo "$now" >>"$log.commits"
}
while :; do
    n=$("$postbag" inbox next "$db" script --wait 2s --out "$log.in") ||
        continue
    note_commit
    "${0%/*}/program.sh" "$log" <"$log.in" >"$log.out"
    case $? in
    0) set -- "done" "$db" "$n" -f "$log.out" --reply-topics 'gw/reply/#' ;;
    65) set -- fail "$db" "$n" --reject --reason 'as asked' ;;
    *) set -- fail "$db" "$n" --reason 'as asked' ;;
    esac
    if "$postbag" inbox "$@" --wait 30s; then note_commit; else sleep 0.1; fi
done
