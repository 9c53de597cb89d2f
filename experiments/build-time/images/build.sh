#!/bin/sh
# Build gcc.tar: the installed GCC, busybox, and a program from zlib's examples. Needs gcc and skopeo on x86-64 Debian.
set -eu
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root
(cd "$work" && apt-get download -qq busybox-static zlib1g-dev)
for package in "$work"/*.deb; do
    dpkg-deb --extract "$package" "$work/packages"
done
mkdir -p "$root/bin" "$root/src"
cp --dereference --parents /usr/bin/gcc /usr/bin/as "$(/usr/bin/gcc -print-prog-name=cc1)" "$root"
find "$work/packages" -path '*/bin/busybox' -exec cp {} "$root/bin/time" \;
# Preprocessed, so that the image needs no headers.
zcat --force "$work"/packages/usr/share/doc/zlib1g-dev/examples/gun.c* |
    /usr/bin/gcc -E -P -I "$work/packages/usr/include" -o "$root/src/gun.i" -
sh ../../pack-image.sh "$root" gcc.tar
