#!/bin/sh
# SPDX-License-Identifier: MIT
# A program for exec in relay.ini: stores the payload as a note, and replies.
#
# After a crash it can run again for the same command.  The command's source and
# id are the note's key, so the second run changes nothing.
set -eu

# Text from the sender enters the SQL only as hex digits.  OpenWrt lacks od.
command -v od >/dev/null || { echo "install od, from coreutils"; exit 1; }
hex() { od -An -v -tx1 | tr -d ' \n'; }

# Exit code 65 rejects the command, and the first line of the output is the
# reason that its sender gets.  Any other failure is retried.
reject() {
    printf '%s\n' "$1"
    exit 65
}

name=${POSTBAG_TOPIC#*/*/cmd/}
[ "$name" = note ] || reject "unknown command: $name"
text=$(hex)
[ -n "$text" ] || reject "the note is empty"
source=$(printf %s "$POSTBAG_SOURCE" | hex)

sqlite3 -bail -cmd '.timeout 5000' "$POSTBAG_DB" <<SQL
CREATE TABLE IF NOT EXISTS note(source, id, text, PRIMARY KEY (source, id));
INSERT OR IGNORE INTO note
VALUES (x'$source', x'$POSTBAG_ID_HEX', CAST(x'$text' AS TEXT));
SQL
printf stored
