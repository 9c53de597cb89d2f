#!/bin/sh
# kernel.sh PACKAGE CONFIG PATCH TARGET: Linux as an ordinary program, from Debian's own source package, in this folder.
set -e
package=$1 config=$2 patch=$3 target=$4
mkdir src obj
dpkg-deb --fsys-tarfile "$package" | tar --extract --to-stdout --wildcards './usr/src/linux-source-*.tar.xz' |
    tar --extract --xz --directory=src --strip-components=1
# A later source may have moved on: without the patch a node works too, and takes twice the CPU.
if patch --directory=src --strip=1 --force --dry-run --input="$patch"; then
    patch --directory=src --strip=1 --force --input="$patch"
fi
make -C src ARCH=um O="$PWD/obj" KCONFIG_ALLCONFIG="$config" allnoconfig
make -C src ARCH=um O="$PWD/obj" -j"$(nproc)" linux
strip -o "$target" obj/linux
