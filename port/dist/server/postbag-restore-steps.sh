# SPDX-License-Identifier: MIT
# shellcheck shell=sh disable=SC2154
# Prints the steps that remain after postbag-restore, without those that cannot apply.

# Prints a unit for each file of options.  A pusher's file may be a copy of main.env.
configured_units() {
    for file in /etc/postbag-backend/*.env; do
        name=$(basename "$file" .env)
        case $name in *[!A-Za-z0-9._:-]*) continue ;; esac
        if [ -n "$(option PUSH_URL "$file")" ]; then
            echo "postbag-backend-push@$name"
            [ "$name" = main ] || continue
        fi
        [ -z "$(broker_urls "$file")" ] || echo "postbag-backend@$name"
    done | paste -sd' '
}

# has_rows DATABASE SOURCE
has_rows() {
    [ -n "$(sql -d "$1" -c "SELECT 1 FROM $2 LIMIT 1" 2>/dev/null)" ]
}

has_own_tables() {
    has_rows "$1" "pg_stat_user_tables WHERE relname !~ '^postbag_'"
}

print_rehearsal_warning() {
    cat <<END
IF THIS IS A REHEARSAL, STOP HERE. Start no worker, pusher or backup timer.
A worker would connect to $(broker_urls /etc/postbag-backend/*.env | paste -sd,).
If that leads to the live broker, the live server loses messages.
Check this copy with 'postbag-backend status' and SQL.
END
    [ -z "$units" ] || echo "So that no worker starts at its next boot, run: systemctl disable $units"
    echo
}

print_server_steps() {
    $is_new || cat <<END
- Only the database was restored. For the backup's roles, revocations and configuration,
  move /etc/postbag-ca and /etc/postbag-backend away, and restore again from Postbag's source.
END
    echo "- Keep the old server switched off, or its workers take this server's messages."
    [ -e /etc/postbag-ca/ca.key ] ||
        echo "- To issue or revoke, first copy or link the CA's key to /etc/postbag-ca/ca.key."
    cat <<END
- Repeat each revocation that followed the backup, including those of postbag-replace, with
  'postbag-ca revoke NAME...'. Until then, those gateways can connect again.
  To revoke a certificate that is newer than the backup, first copy it to /etc/postbag-ca/NAME.pem.
- Point the name or address that gateways connect to at this server, and open the broker's port.
- Repeat any changes to the broker's and the workers' files that followed the backup.
- Repeat any changes to PostgreSQL, nginx and systemd's units, which no backup contains.
  That includes copying /var/backups/postbag to another machine each day.
END
    for file in /etc/postbag-backend/*.env; do
        handler=$(option POSTBAG_BACKEND_HANDLER "$file")
        [ -z "$handler" ] || echo "- Install the handler $handler, which $file names."
    done
}

print_database_steps() {
    if has_own_tables fleet || has_own_tables "$kept"; then
        echo "- Your own tables in fleet went back to the backup too. Repeat your programs' later writes."
    fi
    # The dump has these statements, but they cannot be loaded under another database's name.
    statements=$(as_postgres pg_restore --create --schema-only -f - <fleet.dump | sed -En \
        's/^(ALTER (ROLE .* IN )?DATABASE fleet (SET|CONN)|(GRANT|REVOKE) .* ON DATABASE fleet )/  &/p')
    if [ -n "$statements" ] || has_rows postgres "pg_database WHERE datname ~ '^fleet_until_' AND (datacl
        IS NOT NULL OR datconnlimit >= 0 OR oid IN (SELECT setdatabase FROM pg_db_role_setting))"; then
        echo "- Repeat each ALTER DATABASE, ALTER ROLE ... IN DATABASE and GRANT ... ON DATABASE."
        [ -z "$statements" ] || printf '  At the time of the backup, they were:\n%s\n' "$statements"
    fi
}

print_next_steps() {
    echo "Restored. No worker is running."
    has_commands=false
    if [ "$(sql -d fleet -c "SELECT count(*) FROM postbag_command WHERE state = 'waiting'")" != 0 ]; then
        has_commands=true
        echo "These commands wait to be sent, but may have run after the backup:"
        postbag-backend commands --state waiting --limit 1000000 ||
            warn "correct that, and run 'postbag-backend commands --state waiting'"
    fi
    echo
    if $may_be_spare; then
        print_rehearsal_warning
        echo "What remains to do if this server replaces the live one:"
        print_server_steps
        units="$(configured_units) postbag-backup.timer"
    else
        echo "What remains to do:"
    fi
    print_database_steps
    if $has_commands; then
        echo "- Cancel the outdated commands above, with 'postbag-backend cancel GATEWAY ID'."
    fi
    cat <<END
- Repeat each 'set', 'unset', 'forget' and 'retire' that followed the backup.
- Run 'postbag-backend forget NAME' for each gateway that you replaced after the backup,
  or its replacement may run the old gateway's commands.
- Commands that you queued after the backup are gone. Send those again that have not run.
- Then start the services that you use, also on other machines, and fetch the missing messages:
    systemctl enable --now ${units:-$(configured_units)}
    postbag-backend recover --timeout 10m
END
}
