#!/bin/sh
# Write 100,000 values of 4,000 bytes under random keys, and read random keys.
set -e
socket=/tmp/valkey.sock
valkey-server --port 0 --unixsocket $socket --save '' --loglevel warning &
until valkey-cli -s $socket ping >/dev/null 2>&1; do sleep 0.2; done
valkey-benchmark -s $socket -q -t set,get -n 100000 -r 1000000 -d 4000 -c 4 -P 32 >/dev/null
valkey-cli -s $socket dbsize
valkey-cli -s $socket shutdown nosave
wait
