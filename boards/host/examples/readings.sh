#!/bin/sh
# SPDX-License-Identifier: MIT
#
# A reading and the message about it, both or neither, by plain SQL:
#
#   readings.sh CONFIG SENSOR CELSIUS
#
# CONFIG is the relay's file, which names the device and its database.
# Exit code 1: refused; 2: wrong arguments; 75: try again later.
set -eu
PATH=$PATH:/usr/local/bin # cron's PATH lacks the folder of postbag

# A word as an SQL text, whatever is in it.
text() {
    printf "'"
    printf %s "$1" | sed "s/'/''/g"
    printf "'"
}

[ $# = 3 ] || {
    echo "usage: readings.sh CONFIG SENSOR CELSIUS" >&2
    exit 2
}
name=$(postbag config name -c "$1") && db=$(postbag config db -c "$1") || exit 1
# sqlite3 would make a new database of a path that is misspelt
[ -f "$db" ] || {
    echo "no such file: $db" >&2
    exit 1
}
topic=$(text "gw/$name/evt/$2")
sensor=$(text "$2")
celsius=$(text "$3")

# -bail: without it the shell goes on after an error, up to the COMMIT.
# With it the shell ends, and what it began is rolled back.
why=$(sqlite3 -batch -bail -cmd '.timeout 5000' "$db" 2>&1 >/dev/null <<SQL
PRAGMA synchronous = FULL; -- on disk when COMMIT returns
CREATE TABLE IF NOT EXISTS reading(
  sensor TEXT NOT NULL,
  celsius REAL NOT NULL CHECK (celsius BETWEEN -90 AND 60));
BEGIN IMMEDIATE; -- the one place that waits for the lock
INSERT INTO outbox(topic, payload, key, type, content_type)
VALUES ($topic,
  json_object('sensor', $sensor, 'celsius', CAST($celsius AS REAL)), $sensor,
  'com.example.reading', 'application/json');
INSERT INTO reading(sensor, celsius) VALUES ($sensor, $celsius);
COMMIT;
SQL
) && exit
code=$?
[ $code -lt 128 ] || exit $code # killed: the outcome is unknown
case $why in
*'outbox is full'* | *'is locked'* | *disk*)
    printf 'later: %s\n' "$why" >&2
    exit 75
    ;;
esac
printf 'refused: %s\n' "$why" >&2
exit 1
