#!/bin/sh
# Write a file of 400 MiB, read it at random offsets, and verify it. The page cache can be reclaimed, so no limit kills it.
exec stress-ng --temp-path /tmp --hdd 1 --hdd-bytes 400M --hdd-opts wr-seq,rd-rnd --hdd-ops 12800 --verify
