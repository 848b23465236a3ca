# SPDX-License-Identifier: MIT
# shellcheck shell=sh disable=SC2034
# The parts that the server's scripts share.

# Cron's PATH lacks both folders.
export PATH="/usr/local/bin:$PATH:/usr/sbin"
options=/etc/postbag-backend/main.env
# This file exists while a new server is only partly restored.
unfinished=/var/lib/postbag-restore.unfinished

fail() {
    printf '%s: %s\n' "${0##*/}" "$*" >&2
    exit 1
}

warn() {
    printf '%s: warning: %s\n' "${0##*/}" "$*" >&2
}

need_root() {
    [ "$(id -u)" = 0 ] || fail "run this as root"
}

need_packages() {
    for program in mosquitto mosquitto_sub psql openssl systemctl; do
        command -v $program >/dev/null ||
            fail "$program is missing; docs/guides/fleet.md lists the packages"
    done
}

add_user() {
    getent passwd postbag-backend >/dev/null ||
        useradd --system --user-group --shell /usr/sbin/nologin \
            --home-dir /var/lib/postbag-backend postbag-backend
}

# Prints a variable of main.env, which is not a shell script.
option() {
    sed -En "s/\s+$//; s/^\s*$1\s*=\s*//p" $options | tail -n 1 |
        sed -E "s/^['\"](.*)['\"]$/\1/"
}

# Sets broker_host and broker_port to the address that the worker connects to.
read_broker() {
    address=$(option POSTBAG_BACKEND_BROKER | sed -E 's|^\w+://||; s|.*@||; s|/.*||')
    [ -n "$address" ] || fail "$options names no broker; set POSTBAG_BACKEND_BROKER"
    broker_host=$(echo "$address" | sed -E 's/:[0-9]+$//')
    broker_port=8883
    [ "$address" = "$broker_host" ] || broker_port=${address##*:}
}

restart_broker() {
    systemctl reset-failed mosquitto 2>/dev/null || true
    systemctl restart mosquitto ||
        fail "the broker does not start; correct this, and run 'systemctl restart mosquitto':
$(journalctl -q -o cat -n 2 -t mosquitto; tail -n 2 /var/log/mosquitto/mosquitto.log)"
}

# Prints the workers and pushers that run, or wait for their next start.
running_units() {
    systemctl list-units --plain --no-legend --full --state=active,activating \
        'postbag-backend@*' 'postbag-backend-push@*' | cut -d' ' -f1 | paste -sd' '
}

start_units() {
    # shellcheck disable=SC2086
    [ -z "${stopped-}" ] || systemctl start $stopped
}

as_postgres() {
    env -i -C / PATH="$PATH" LC_ALL=C runuser -u postgres -- "$@"
}

sql() {
    as_postgres psql -XAtq -v ON_ERROR_STOP=1 "$@"
}

need_postgresql() {
    sql -c '' || fail "PostgreSQL does not answer; run 'systemctl restart postgresql'"
}

uses_local_database() {
    [ -z "$(option 'PG(HOST|HOSTADDR|PORT|SERVICE)')" ] &&
        option POSTBAG_BACKEND_DB | grep -Ev '[?&](host|hostaddr|port|dbname|service)=[^/]' |
        grep -Eqx 'postgres(ql)?://([^/]*@)?(localhost|127\.0\.0\.1)?(:5432)?/fleet(\?.*)?'
}

# Prints the role that the worker logs in as.
worker_role() {
    role=
    if [ -e $options ]; then
        role=$(option POSTBAG_BACKEND_DB |
            sed -En 's/.*[?&]user=([^&]*).*/\1/p; s|^\w+://([^:/@]*)[^/]*@.*|\1|p')
        role=${role:-$(option PGUSER)}
    fi
    echo "${role:-postbag-backend}"
}

# Prints nothing if the database does not exist.
database_owner() {
    sql -c "SELECT pg_get_userbyid(datdba) FROM pg_database WHERE datname = 'fleet'"
}

need_local_database() {
    [ -e $options ] || fail "$options is missing; first install or restore the server"
    uses_local_database || fail "this handles only the local database fleet, but" \
        "$options names another; use that database's own tools"
}

# Backups and restores take turns.
lock_backups() {
    exec 8>/run/postbag-backup.lock
    flock -n 8 || { echo "Waiting for another backup or restore." && flock 8; }
}
