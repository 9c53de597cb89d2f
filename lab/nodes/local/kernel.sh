#!/bin/sh
# Run one step of the User-Mode Linux build in the current folder.
# Usage: kernel.sh unpack PACKAGE | configure CONFIG | prepare | compile TARGET
set -e

kbuild() {
    make -C src ARCH=um O="$PWD/obj" CC="sh $PWD/cc.sh" -j"$(nproc)" "$@"
}

case $1 in
unpack)
    mkdir src
    # Skip the largest unused sources. Their Kconfig files are still needed.
    printf '*/%s/*.[ch]\n' drivers/gpu drivers/media drivers/net/ethernet drivers/net/wireless sound >unused
    printf '*.%s\n' dts dtsi rst yaml >>unused
    dpkg-deb --fsys-tarfile "$2" | tar --extract --to-stdout --wildcards './usr/src/linux-source-*.tar.xz' |
        tar --extract --xz --directory=src --strip-components=1 --exclude-from=unused
    ;;
configure)
    rm -rf obj
    cp "$(dirname "$0")/kernel-cc.sh" cc.sh
    cp "$2" node.config
    kbuild KCONFIG_ALLCONFIG="$PWD/node.config" allnoconfig
    ;;
prepare)
    # Compile the patched folders first, so that a broken patch fails early. fs/open.o also precompiles the headers.
    kbuild arch/um/kernel/ arch/um/os-Linux/ fs/open.o
    ;;
compile)
    kbuild linux
    strip -o "$2" obj/linux
    ;;
esac
