#!/bin/sh
# SPDX-License-Identifier: MIT
# program.sh LOG: logs this run, and does what the command on standard input
# asks for.  The kinds are listed in commands_model.py.
read -r id kind || exit 1
company=alone
exec 9>"$1.$POSTBAG_CONSUMER.lock"
flock -n 9 || company=overlap
echo "$id ${POSTBAG_ATTEMPT:-0} $company" >>"$1"
case $kind in
slow) sleep 0.2 ;;
flaky) [ "$(grep -c "^$id " "$1")" -gt 1 ] || exit 1 ;;
reject) exit 65 ;;
fail) exit 1 ;;
esac
printf 're %s' "$id"
