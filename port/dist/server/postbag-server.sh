# SPDX-License-Identifier: MIT
# shellcheck shell=sh disable=SC2034
# The parts that the server's scripts share.

# Cron's PATH lacks both folders.
export PATH="/usr/local/bin:$PATH:/usr/sbin"
options=/etc/postbag-backend/main.env
# This file exists while a new server is only partly restored.
unfinished=/var/lib/postbag-restore.unfinished
# A backup names its server by this.  Machines from one template may share their machine-id.
server_id=/var/lib/postbag-server.id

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

need_backend() {
    /opt/postbag-backend/bin/postbag-backend --version >/dev/null 2>&1 ||
        fail "the back end does not start, as after an upgrade of Python;" \
            "first run port/dist/server/install again"
}

# option NAME [FILE] prints a variable of main.env or FILE, which is not a shell script.
option() {
    sed -En "s/\s+$//; s/^\s*$1\s*=\s*//p" "${2:-$options}" | tail -n 1 |
        sed -E "s/^['\"](.*)['\"]$/\1/"
}

# Prints the URLs of the brokers in these files, each once.  It omits what may be secret:
# a query, and a list with credentials, which a worker refuses.
broker_urls() {
    for file; do option POSTBAG_BACKEND_BROKER "$file" && echo; done |
        sed '/@/d' | tr , '\n' | sed 's/?.*//' | awk '$1 ~ "://" && !seen[$1]++ { print $1 }'
}

need_broker() {
    [ -n "$(broker_urls $options)" ] ||
        fail "$options names no broker; set POSTBAG_BACKEND_BROKER to a URL without credentials"
}

# Prints main.env's URLs for MQTT over TLS, without WebSockets.
tls_urls() {
    broker_urls $options | sed -En '/^(mqtts|ssl|tls):/Ip'
}

# Sets broker_host and broker_port from a URL.
read_broker() {
    address=$(echo "$1" | sed -E 's|^\w+://||; s|/.*||')
    broker_host=$(echo "$address" | sed -E 's/:[0-9]+$//')
    case $1 in
    mqtt:* | tcp:*) broker_port=1883 ;;
    ws:*) broker_port=80 ;;
    wss:*) broker_port=443 ;;
    *) broker_port=8883 ;;
    esac
    [ "$address" = "$broker_host" ] || broker_port=${address##*:}
}

is_address() {
    echo "$1" | grep -Eqx '[0-9.]+|\[.*\]'
}

# is_listening HOST PORT
is_listening() {
    /usr/bin/python3 -Ic 'import socket, sys; socket.create_connection(tuple(sys.argv[1:]), 20)' \
        "$@" 2>/dev/null
}

# Any listener of the local broker may have the certificate for this name.
has_certificate_for() {
    if is_address "$1"; then flag=-checkip; else flag=-checkhost; fi
    grep -EhRs --include='*.conf' '^\s*certfile\s' /etc/mosquitto | tr -d '\r' |
        while read -r _ path; do openssl x509 -in "$path" -noout $flag "$1" 2>&1 || true; done |
        grep -q 'does match'
}

restart_broker() {
    systemctl reset-failed mosquitto 2>/dev/null || true
    systemctl restart mosquitto ||
        fail "the broker does not start; correct this, and run 'systemctl restart mosquitto':
$(journalctl -q -o cat -n 4 -t mosquitto; tail -n 2 /var/log/mosquitto/mosquitto.log 2>/dev/null)"
}

# Prints the workers and pushers that run, or wait for their next start.
running_units() {
    systemctl list-units --plain --no-legend --full --state=active,activating \
        'postbag-backend@*' 'postbag-backend-push@*' | cut -d' ' -f1 | paste -sd' '
}

# Prints the workers and pushers that run, or start at boot.
units_in_use() {
    {
        running_units | tr ' ' '\n'
        find /etc/systemd/system -path '*.wants/postbag-backend*@*.service' -printf '%f\n'
    } | sed '/^$/d; s/\.service$//' | sort -u | paste -sd' '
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

# database_setting KEY VARIABLE prints a setting of the worker's connection.  As in libpq,
# the URL's query overrides the rest of the URL, which overrides the variable.
database_setting() {
    value=$(option POSTBAG_BACKEND_DB | sed -En '
        s#^\w+://(([^:/@]*)[^/@]*@)?(\[([^]]*)\]|([^:/?]*)):?([^/?]*)/?([^?]*)\??#user=\2\&host=\4\5\&port=\6\&dbname=\7\&#
        s#%2F#/#gI; s/&/\n/gp' | sed -En "s/^$1=(.+)/\1/p" | tail -n 1)
    echo "${value:-$(option "$2")}"
}

is_local_postgresql() {
    case ${1%/} in
    '' | localhost | 127.0.0.1 | ::1 | /run/postgresql | /var/run/postgresql) ;;
    /*) sql -c 'SHOW unix_socket_directories' | tr ', ' '\n' | grep -Fqx -e "${1%/}" -e "${1%/}/" ;;
    *) return 1 ;;
    esac
}

uses_local_database() {
    option POSTBAG_BACKEND_DB | grep -Eq '^postgres(ql)?://' &&
        [ "$(database_setting dbname PGDATABASE)" = fleet ] &&
        [ -z "$(database_setting service PGSERVICE)" ] &&
        database_setting port PGPORT | grep -Eqx '(5432)?' &&
        is_local_postgresql "$(database_setting host PGHOST)" &&
        is_local_postgresql "$(database_setting hostaddr PGHOSTADDR)"
}

# Prints the role that the worker logs in as.
worker_role() {
    role=
    if [ -e $options ]; then role=$(database_setting user PGUSER); fi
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
