#!/bin/sh
# SPDX-License-Identifier: MIT
# One W3C trace from an event, through the command that it causes, to the reply:
#
#     trace.sh CONFIG [PORT]
#
# It plays the application and the cloud, beside a broker on this machine and a
# firmware that answers gw/NAME/cmd/valve.  Prints the traceparent of each step.
set -eu
PATH=$PATH:/usr/local/bin # cron's PATH lacks the folder of postbag
name=$(postbag config name -c "$1")
broker="-V 5 -q 1 -h 127.0.0.1 -p ${2:-1883} -W 30 -F %P"
hex() { od -An -N"$1" -tx1 /dev/urandom | tr -d ' \n'; }
parent() { sed -n 's/.*traceparent:\([-0-9a-f]*\).*/\1/p'; }
listen() { mosquitto_sub $broker -c -x 60 -i "cloud-$$" -t "gw/$name/evt/leak" "$@"; }

listen -E # from now on the broker keeps the event for the cloud

# The application: version, trace, its own span, sampled.
put=00-$(hex 16)-$(hex 8)-01
postbag put -c "$1" "gw/$name/evt/leak" -m cellar \
    --headers "{\"traceparent\":\"$put\"}" >/dev/null

# The cloud goes on in the trace that it got, with a span of its own.
event=$(listen -C 1 | parent)
command=00-$(echo "$event" | cut -d- -f2)-$(hex 8)-01
reply=$(mosquitto_rr $broker -t "gw/$name/cmd/valve" -e "gw/$name/res/valve" \
    -m '{"valve":"inlet","open":false}' -D publish user-property id "$(hex 8)" \
    -D publish user-property traceparent "$command" | parent)

printf '%-8s%s\n' put "$put" event "$event" command "$command" reply "$reply"
[ -n "$event" ] && [ -n "$reply" ]
