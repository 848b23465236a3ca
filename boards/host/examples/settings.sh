#!/bin/sh
# SPDX-License-Identifier: MIT
# Holds the server's settings in the table `setting`, without a resident
# program.  The relay runs this script for each change:
#
#     [consumer settings]
#     filter = gw/gw1/cmd/settings
#     exec = /usr/lib/gateway/settings.sh
#
# The server sends nothing until the gateway has reported.  So run this at each
# boot and once a day, as a user who can write the database:
#
#     settings.sh DATABASE NAME
set -eu

# Text from outside enters the SQL only as hex digits.
hex() { od -An -v -tx1 | tr -d ' \n'; }
command -v od >/dev/null || { echo "install od, from coreutils" >&2; exit 1; }
case $# in
0) db=${POSTBAG_DB:?usage: settings.sh DATABASE NAME} document=$(hex) ;;
2) db=$1 document=$(printf '{"values":{}}' | hex) ;;
*) echo "usage: settings.sh DATABASE NAME" >&2; exit 2 ;;
esac
[ -f "$db" ] || { echo "$db does not exist" >&2; exit 1; }
sql() { sqlite3 -init /dev/null -batch -bail -cmd '.timeout 5000' "$db"; }

# On MQTT 3.1.1, the document is the member `data` of an envelope.
document=$(sql <<SQL
WITH got(t) AS (SELECT CAST(x'$document' AS TEXT)),
bare(t) AS (SELECT CASE WHEN NOT json_valid(t) THEN NULL
    WHEN json_type(t, '\$.specversion') IS NULL THEN t
    ELSE json_extract(t, '\$.data') END FROM got)
SELECT hex(t) FROM bare
WHERE CASE WHEN json_valid(t) THEN json_type(t, '\$.values') = 'object' END;
SQL
)
[ -n "$document" ] || { echo "not a settings document"; exit 65; }

# A second broker gets no report, unless it has replaced `main`.
report=
[ $# = 0 ] || report="
INSERT INTO outbox(topic, payload, content_type, dest, coalesce, priority)
SELECT 'gw/' || CAST(x'$(printf %s "$2" | hex)' AS TEXT) || '/postbag/settings',
    json_object('values', json(held)), 'application/json',
    (SELECT name FROM outbox_dest WHERE name = 'main'), 'settings', 1
FROM held;"

# The reply is printed only after the commit.  A repeat changes nothing.
sql <<SQL
PRAGMA synchronous = FULL;
PRAGMA temp_store = MEMORY;
BEGIN IMMEDIATE;
CREATE TABLE IF NOT EXISTS setting(name TEXT PRIMARY KEY,
    value TEXT NOT NULL CHECK (json_valid(value)));
CREATE TEMP TABLE offer AS
    SELECT 1 AS is_new, key AS name, type, value
    FROM json_each(CAST(x'$document' AS TEXT), '\$.values')
    UNION ALL SELECT 0, name, json_type(value), json_extract(value, '\$')
    FROM setting;

-- Replace these rules with your own.  Each gives the reason for a refusal.
CREATE TEMP TABLE judged AS SELECT *, CASE name
    WHEN 'interval_s' THEN iif(type = 'integer' AND value BETWEEN 1 AND 86400,
        NULL, 'must be an integer from 1 to 86400')
    WHEN 'label' THEN iif(type = 'text' AND length(value) <= 64,
        NULL, 'must be a text of up to 64 characters')
    ELSE 'unknown setting' END AS reason FROM offer;

-- A null restores the default.  Other firmware may have stored values that
-- this one refuses.  Other names stay, since they may be local.
DELETE FROM setting WHERE name IN (SELECT name FROM judged
    WHERE iif(is_new, type = 'null', reason <> 'unknown setting'));
REPLACE INTO setting SELECT name, CASE WHEN type IN ('true', 'false') THEN type
    WHEN type IN ('array', 'object') THEN value ELSE json_quote(value) END
    FROM judged WHERE is_new AND reason IS NULL AND type <> 'null';
CREATE TEMP TABLE held AS SELECT json_group_object(name, json(value)) AS held
    FROM setting WHERE name IN (SELECT name FROM judged WHERE reason IS NULL);
$report
COMMIT;
SELECT json_object('values', json(held), 'refused', json((
    SELECT json_group_object(name, reason) FROM judged
    WHERE is_new AND reason IS NOT NULL AND type <> 'null')))
FROM held WHERE $# = 0;
SQL
