#!/bin/sh
# SPDX-License-Identifier: MIT
# Handles a command with "open":true or "open":false; valve.log is the valve.
# With --quiet it prints no reply, and Postbag reports success in the service's
# own format.  A product should parse the JSON, as with jq.
set -eu

case $(tr -d '[:space:]') in
*'"open":'*'"open":'*) exit 65 ;; # ambiguous
*'"open":true'[,\}]*) open=true ;;
*'"open":false'[,\}]*) open=false ;;
*) exit 65 ;; # rejected: do not retry
esac
echo "open=$open" >>valve.log
[ "${1-}" = --quiet ] || printf '{"open":%s}' "$open"
