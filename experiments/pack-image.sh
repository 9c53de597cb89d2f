#!/bin/sh
# Usage: pack-image.sh ROOT ARCHIVE. Add the shared libraries that ROOT needs from this machine, and write an OCI archive.
set -eu
root=$1
mkdir -m 1777 "$root/tmp"
find "$root" -type f \( -executable -o -name '*.so' \) -exec ldd {} + 2>/dev/null |
    grep -o '/[^ ]* (0x' | cut -d ' ' -f 1 | grep -v "^$root" | sort -u |
    xargs cp --dereference --parents --target-directory="$root"
# With fixed times and owners, the same files give the same digest.
tar --create --sort=name --mtime=@0 --owner=0 --group=0 --numeric-owner --file="$root.tar" --directory="$root" .
touch --date=@0 "$root.tar"
TZ=UTC skopeo copy --quiet "tarball:$root.tar" "oci-archive:$2"
