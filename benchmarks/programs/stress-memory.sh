#!/bin/sh
# Write random bytes to 400 MiB, and verify them.
exec stress-ng --temp-path /tmp --vm 1 --vm-bytes 400M --vm-keep --vm-method rand-set --vm-ops 400000 --verify --oomable
