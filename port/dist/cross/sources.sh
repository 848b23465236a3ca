# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2034,SC2154 # the parts share variables
# The sources of a dependency, from the user's folder or from Debian 13.
# Debian 12's Paho is older, and its musl has no DNS over TCP.
# shellcheck source=/dev/null
. "$root/tests/package/cross/apt.sh"

release=trixie
declare -A folder_of=()

# choose_source NAME=FOLDER: fails if the argument has another form.
choose_source() {
    [[ $1 =~ ^[a-z]+=. && " ${dependencies[*]} " = *" ${1%%=*} "* ]] || return
    [ -d "${1#*=}" ] || fail "${1#*=} is not a folder"
    folder_of[${1%%=*}]=$(realpath "${1#*=}")
}

# get_sources NAME...: downloads those that the user has not given.  After a
# failure, it lists all that are still missing.
get_sources() {
    local name missing=
    for name; do
        [[ ! -v folder_of[$name] && ! -d $out/sources/$name ]] || continue
        if [ -n "$missing" ] || ! download "$name"; then
            missing+=$(printf '\n  --source %-15s %s' "$name=FOLDER" \
                "${upstream_of[$name]}")
        fi
    done
    [ -z "$missing" ] || fail "cannot download, which needs Debian and a network." \
        "Unpack these sources, and name their folders:$missing"
}

# Downloads a source package once, with its security updates.
download() {
    mkdir -p "$out/sources"
    {
        flock 8
        [ -d "$out/sources/$1" ] || download_locked "$1"
    } 8>"$out/sources/lock"
}

download_locked() {
    local folder=$out/sources/$1 security
    command -v apt-get >/dev/null || return
    echo "${0##*/}: downloading ${package_of[$1]}"
    if [ ! -v own_apt ]; then
        security=$(apt-get indextargets --format "\$(REPO_URI)" \
            'Label: Debian-Security' | sed -n 1p)
        own_apt "$out/apt" deb-src amd64 $release \
            "${security:-http://security.debian.org/debian-security}" >/dev/null ||
            return
    fi
    rm -rf "$folder.partial"
    mkdir -p "$folder.partial"
    (cd "$folder.partial" && apt-get "${own_apt[@]}" --download-only \
        --only-source source "${package_of[$1]}" >/dev/null) &&
        mv "$folder.partial" "$folder"
}

# Prints a text that changes when the sources do.
identify() {
    if [ -v "folder_of[$1]" ]; then
        find "${folder_of[$1]}" -name .git -prune -o -type f \
            -printf '%p %s %T@\n' | sort
    else
        cat "$out/sources/$1"/*.dsc
    fi
}

# unpack NAME FOLDER: makes a copy to build in, and prints where it comes from.
unpack() {
    if [ -v "folder_of[$1]" ]; then
        cp -a "${folder_of[$1]}" "$2"
        chmod -R u+w "$2"
        find "$2" -name '*.[ao]' -delete # of a build for another system
        echo "The builder's own sources: ${folder_of[$1]##*/}"
    else
        # apt has checked the files.
        dpkg-source --no-check --no-copy -x "$out/sources/$1"/*.dsc "$2" >&2
        echo "Debian's source package $(basename "$out/sources/$1"/*.dsc .dsc)"
    fi
}
