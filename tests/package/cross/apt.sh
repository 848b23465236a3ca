# SPDX-License-Identifier: MIT
# An apt that works in a folder of its own: the machine's package system is not
# touched, and root is not needed.  To be sourced.

# own_apt FOLDER deb|deb-src CPU RELEASE [SECURITY_MIRROR]
# Afterwards: apt-get "${own_apt[@]}" ...
#
# From the mirror of this machine; only the release itself, since the mix of its
# updates is not the same for every CPU at every moment.  Security updates are
# added if their mirror is named.
own_apt() {
    local folder=$1 kind=$2 cpu=$3 release=$4 ours mirror
    local keys=/usr/share/keyrings/debian-archive-keyring.gpg

    ours=$(. /etc/os-release && echo "$VERSION_CODENAME")
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Component: main' \
        'Origin: Debian' "Codename: $ours" | sed -n 1p)
    if [ -z "$mirror" ]; then
        echo "apt knows no mirror of Debian (on Debian, run apt-get update)" >&2
        return 1
    fi
    rm -rf "$folder"
    mkdir -p "$folder"/etc/{preferences.d,apt.conf.d} \
        "$folder"/{state/lists,cache/archives}/partial
    : >"$folder/status"
    echo "$kind [arch=$cpu signed-by=$keys] $mirror $release main" \
        >"$folder/etc/sources.list"
    [ -z "${5-}" ] || echo "$kind [arch=$cpu signed-by=$keys] $5" \
        "$release-security main" >>"$folder/etc/sources.list"
    own_apt=(-q -y -o "Dir::Etc=$folder/etc" -o Dir::Etc::sourceparts=-
        -o "Dir::State=$folder/state" -o "Dir::Cache=$folder/cache"
        -o "Dir::State::status=$folder/status" -o "APT::Architecture=$cpu"
        -o "APT::Architectures::=$cpu" -o Acquire::Languages=none
        -o Acquire::Retries=3 -o APT::Sandbox::User=root)
    apt-get "${own_apt[@]}" update
}
