#!/bin/sh
# Copy a static busybox for the workload image to $1: the node's own, its distribution's, or the one in k3s.
set -u
target=$1

use_first() {
    for file; do
        [ -x "$file" ] || continue
        # The image has no dynamic loader.
        ! head -c 4096 "$file" | grep -qa /ld- || continue
        [ "$("$file" --list | grep -cxE 'sh|sleep|dd|cat|mkdir')" = 5 ] || continue
        cp "$file" "$target"
        exit
    done
}

use_first "$(command -v busybox)" "$(command -v busybox.static)" "$(command -v busybox-static)"
if command -v apt-get >/dev/null; then
    # The package is unpacked, not installed, so that nothing remains on the host.
    folder=$(mktemp -d "$target.XXXXXX") && cd "$folder" || exit
    trap 'rm -rf "$folder"' EXIT
    timeout 60 apt-get -qq download busybox-static ||
        { timeout 180 apt-get -qq update; timeout 60 apt-get -qq download busybox-static; }
    dpkg-deb --extract ./*.deb . && use_first usr/bin/busybox bin/busybox
fi
use_first /var/lib/rancher/k3s/data/current/bin/busybox
echo "the node has no static busybox: install busybox-static (Debian, Ubuntu, SUSE) or busybox (Fedora) on it" >&2
exit 1
