#!/bin/sh
# image.sh ROOT.tar FOLDER: a disk with that root file system, and the kernel and initrd that QEMU boots it with.
set -e
cd "$2"
mkdir tree
tar --extract --file="$1" --directory=tree --numeric-owner
# An ordinary user under fakeroot is root for nobody but the tools: some files have a mode that lets nobody read them.
chmod -R u+r tree
cp tree/boot/vmlinuz-* vmlinuz
cp tree/boot/initrd.img-* initrd
truncate --size=8G disk.raw
mke2fs -q -F -t ext4 -d tree disk.raw
rm -rf tree
