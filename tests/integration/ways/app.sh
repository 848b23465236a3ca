#!/bin/sh
# SPDX-License-Identifier: MIT
# app.sh program|script: handles the commands of the consumer `app`, as bench.py
# describes.  The relay runs the program for one command, and the script pulls.
set -eu

# act ID NAME returns the exit code of a program.
act() {
    printf x >>"ran/$1"
    read -r runs <"ran/$1" || true
    case $2 in
    crash-*) [ "${#runs}" -gt "${2#*-}" ] || kill -KILL $$ ;;
    fail-*) [ "${#runs}" -gt "${2#*-}" ] || return 1 ;;
    reject) echo 'expired card' && return 65 ;;
    esac
    printf ok
}

member() {
    value=${command#*\""$1"\":}
    value=${value%%,*}
    value=${value#\"}
    echo "${value%\"}"
}

if [ "$1" = program ]; then
    cd "${POSTBAG_DB%/*}"
    act "$POSTBAG_ID" "$POSTBAG_NAME"
    exit
fi
while command=$(postbag inbox next gw.db app --wait 1m -o json); do
    n=$(member arrival)
    code=0
    act "$(member id)" "$(member name)" >reply || code=$?
    case $code in
    0) postbag inbox "done" gw.db "$n" -f reply ;;
    65) postbag inbox fail gw.db "$n" --reject --reason 'expired card' ;;
    *) postbag inbox fail gw.db "$n" --reason jammed ;;
    esac
done
