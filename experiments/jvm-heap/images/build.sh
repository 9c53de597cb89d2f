#!/bin/sh
# Build java17.tar and java25.tar from conda-forge's OpenJDK. Needs micromamba and skopeo on x86-64 Linux.
set -eu
cd "$(dirname "$0")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for version in 17.0.15 25.0.2; do
    name=java${version%%.*}
    root=$work/$name
    jdk=$work/$version/lib/jvm
    micromamba create --yes --quiet --no-deps --prefix "$work/$version" --channel conda-forge "openjdk=$version"
    # Only the files that a console program loads. This build of Java 25 does not support jlink.
    mkdir -p "$root/java"
    (cd "$jdk" && cp -RL --parents bin/java conf lib/jvm.cfg lib/modules lib/server/libjvm.so lib/server/classes.jsa \
        lib/libjava.so lib/libjimage.so lib/libjli.so lib/libnet.so lib/libnio.so "$root/java")
    "$jdk/bin/javac" -d "$root/app" Heap.java
    sh ../../pack-image.sh "$root" "$name.tar"
done
