#!/bin/sh
# Usage: install-packages.sh 'REQUIRED...' ['OPTIONAL...']
# Installs the Debian packages that are missing, so that root is not needed once they are present.
# An optional package is skipped if APT does not know it.
set -eu

required=$1
optional=${2:-}

# Without APT there is nothing to do: the lab itself explains what a local node lacks.
command -v dpkg-query >/dev/null || exit 0

is_installed() {
    dpkg-query --show --showformat='${db:Status-Status}\n' "$1" 2>/dev/null | grep -qx installed
}

is_known() {
    LC_ALL=C apt-cache policy "$1" | grep -q 'Candidate: [0-9]'
}

list_missing() {
    for name in $required; do
        if ! is_installed "$name"; then
            printf ' %s' "$name"
        fi
    done
    for name in $optional; do
        if ! is_installed "$name" && is_known "$name"; then
            printf ' %s' "$name"
        fi
    done
}

as_root() {
    if [ "$(id -u)" -eq 0 ]; then
        "$@"
    else
        sudo "$@"
    fi
}

missing=$(list_missing)
[ -n "$missing" ] || exit 0

echo "setup: installing Debian packages:$missing"
# One broken source fails the update, although the others may have the packages.
as_root apt-get update -qq || true
# APT may know more of the optional packages now.
missing=$(list_missing)
# shellcheck disable=SC2086
as_root env DEBIAN_FRONTEND=noninteractive apt-get install -yqq --no-install-recommends -o DPkg::Lock::Timeout=300 $missing
