#!/bin/sh
# Usage: image.sh ROOT.tar FOLDER. Write the disk, its package list, and the kernel and initrd for QEMU.
set -e
cd "$2"
mkdir tree
tar --extract --file="$1" --directory=tree --numeric-owner
# Some files have mode 000, and fakeroot does not bypass permissions.
chmod -R u+r tree
cp tree/boot/vmlinuz-* vmlinuz
cp tree/boot/initrd.img-* initrd
cp tree/etc/lab-packages packages
truncate --size=8G disk.raw
mke2fs -q -F -t ext4 -d tree disk.raw
rm -rf tree
