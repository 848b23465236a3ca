# SPDX-License-Identifier: MIT
# shellcheck shell=sh disable=SC2154
# The checks of `install`.  Each failure names its cause and its remedy.

broker_file=/etc/mosquitto/conf.d/postbag.conf
broker_log=/var/log/mosquitto/mosquitto.log

# Prints the broker's configuration files that have such a line.
files_with() {
    grep -ElRs --include='*.conf' "^\s*$1" /etc/mosquitto | paste -sd' '
}

has_listener() {
    [ -n "$(files_with '(listener|port)\s')" ]
}

check_existing_broker() {
    # A worker that is already set up may log in with a password.
    if [ ! -e "$options" ] && has_listener && [ -z "$(files_with 'require_certificate\s+true')" ]; then
        fail "the listener in $(files_with '(listener|port)\s') requires no certificates;" \
            "remove it, and run this again"
    fi
    if [ ! -e /etc/postbag-ca/ca.pem ] && { [ -e "$options" ] || has_listener; }; then
        fail "a broker or worker is already set up; first copy your CA's folder," \
            "with ca.pem, ca.key and any revoked.txt, to /etc/postbag-ca"
    fi
}

check_broker_log() {
    [ -n "$(files_with 'log_dest\s+file')" ] && [ -z "$(files_with 'log_dest\s+none')" ] ||
        return 0
    printf '%s\n' "The rotation of the broker's log reloads it, which can crash it or lose messages.
To log to the journal instead, run these commands. Each gateway then reconnects once.
    printf 'log_dest %s\\n' none stderr >/etc/mosquitto/conf.d/journal.conf
    systemctl restart mosquitto
    mv $broker_log $broker_log.old"
}

# Checks the user's own CA before the broker and the worker get copies of it.
check_authority() {
    file=/etc/postbag-ca/ca.pem
    [ -e $file ] && [ ! -e "$options" ] || return 0
    said=$(openssl verify -trusted $file $file 2>&1) ||
        fail "$file must be valid today, and complete; if it is an intermediate," \
            "append its root to the file: $said"
    [ "$(openssl x509 -in $file -noout -purpose | grep -c '^CRL signing.*: Yes')" = 2 ] ||
        fail "$file cannot sign certificates and revocations;" \
            "use a CA with keyUsage=keyCertSign,cRLSign"
}

check_name() {
    file=$(grep -s -m 1 '^certfile ' $broker_file | tr -d '\r' | cut -d' ' -f2-)
    [ -f "$file" ] || return 0
    has_certificate_for "$1" ||
        fail "$file is not valid for $1, so gateways cannot connect to that name.
To upgrade a server that works, run this again with the name in that certificate.
If no gateway uses the old name, change it with these commands, and run this again:
    touch /etc/mosquitto/certs/$1.key
    postbag-ca issue $1
    install -m 640 -g mosquitto -t /etc/mosquitto/certs $1.pem $1.key && rm $1.pem $1.key
    sed -Ei 's,^(certfile) .*,\\1 /etc/mosquitto/certs/$1.pem,' $broker_file
    sed -Ei 's,^(keyfile) .*,\\1 /etc/mosquitto/certs/$1.key,' $broker_file
    sed -Ei '/\\/localhost:/b; /_BROKER/s,://[[:alnum:].-]+,://$1,' /etc/postbag-backend/*.env
    systemctl restart mosquitto"
}

check_owner() {
    owner=$(database_owner)
    [ "$owner" = "$(worker_role)" ] ||
        fail "the role $owner owns the database fleet. Name another database in $options,
or run 'postbag-backend init' as that role, or hand the database over. Then run this again.
    runuser -u postgres -- psql -c 'ALTER DATABASE fleet OWNER TO \"$(worker_role)\"'"
}

# Call this while the workers are stopped.
check_page_port() {
    listen=$(option POSTBAG_BACKEND_LISTEN)
    [ -n "$listen" ] || return 0
    said=$(/usr/bin/python3 -c '
import socket, sys
host, _, port = sys.argv[1].rpartition(":")
socket.create_server((host.strip("[]") or "127.0.0.1", int(port)),
                     family=socket.AF_INET6 if ":" in host else socket.AF_INET)
' "$listen" 2>&1) ||
        fail "the worker cannot listen on $listen; free that port, or change" \
            "POSTBAG_BACKEND_LISTEN in $options: $(echo "$said" | tail -n 1)"
}

refuse_worker_certificate() {
    fail "the worker's certificate $1. Renew it, and run this again:
    postbag-ca issue backend
    install -m 640 -g postbag-backend backend.pem $certificate
    install -m 640 -g postbag-backend backend.key $key && rm backend.pem backend.key"
}

check_worker_certificate() {
    [ -n "$certificate" ] || return 0
    said=$(openssl verify -crl_check -CRLfile /etc/mosquitto/crl.pem \
        -trusted /etc/postbag-ca/ca.pem "$certificate" 2>&1) || true
    case $said in
    *'certificate revoked'* | *'0 depth lookup: certificate has expired'*)
        refuse_worker_certificate "is revoked or has expired"
        ;;
    *'CRL has expired'*)
        fail "/etc/mosquitto/crl.pem has expired; put ca.key and the latest revoked.txt" \
            "into /etc/postbag-ca, and run this again"
        ;;
    esac
}

# Shakes hands as the worker does.  An MQTT login would take over the worker's session.
shakes_hands_at() {
    if is_address "$broker_host"; then flag=-verify_ip; else flag=-verify_hostname; fi
    said=$(timeout 20 runuser -u postbag-backend -- openssl s_client -brief \
        -connect "$1:$broker_port" -verify_return_error $flag "$(echo "$broker_host" | tr -d '[]')" \
        ${authority:+-CAfile "$authority"} ${key:+-key "$key"} ${2:+"$2"} \
        ${certificate:+-cert "$certificate" -cert_chain "$certificate"} </dev/null 2>&1)
}

# With TLS 1.3, a handshake ends before the broker has judged the client.
reaches_broker_at() {
    shakes_hands_at "$1" -tls1_2 && return
    case $said in
    *'alert protocol version'*) shakes_hands_at "$1" ;;
    *'alert unknown ca'* | *'alert decrypt error'*)
        refuse_worker_certificate "is not from the broker's CA"
        ;;
    *) return 1 ;;
    esac
}

# The worker needs only one broker of a list.
check_connection() {
    need_broker
    [ -n "$(tls_urls)" ] || return 0
    authority=$(option POSTBAG_BACKEND_CA_FILE)
    certificate=$(option POSTBAG_BACKEND_CERT_FILE)
    key=$(option POSTBAG_BACKEND_KEY_FILE)
    check_worker_certificate
    for url in $(tls_urls); do
        read_broker "$url"
        if reaches_broker_at "$broker_host"; then return; fi
    done
    for url in $(tls_urls); do
        read_broker "$url"
        reaches_broker_at 127.0.0.1 || continue
        warn "$broker_host does not resolve to this server yet, and the worker waits until it does;" \
            "correct DNS and the firewall, or add '127.0.0.1 $broker_host' to /etc/hosts"
        return
    done
    fail "the worker cannot connect to $(tls_urls | paste -sd,). Make $options agree" \
        "with the listener in $(files_with '(listener|port)\s'), run" \
        "'systemctl restart mosquitto', and run this again. OpenSSL reports: $said"
}

# A worker that uses localhost does not notice a wrong name.  Call this after
# check_connection, which finds the port and the worker's certificate.
check_public_name() {
    broker_host=$1
    reaches_broker_at "$1" ||
        warn "this server cannot reach its broker at $1:$broker_port, so gateways may fail too;" \
            "check the name, DNS and the firewall"
}

# A unit counts as started before its program has read the options and loaded the handler.
check_units() {
    sleep 5
    for unit in $1; do
        # On a busy server, the program may still be loading.
        for _ in $(seq 20); do
            grep -qs '^State:\s[RDZ]' "/proc/$(systemctl show -P MainPID "$unit")/status" || break
            sleep 1
        done
        systemctl --quiet is-active "$unit" ||
            fail "$unit exits; correct this, and run 'systemctl restart $unit':
$(journalctl -q -o cat -n 5 -u "$unit")"
    done
}
