#!/bin/sh
# Serve a slow stream of queries without end. They fill shared buffers of 128 MB more slowly than the lab watches.
set -e
PATH=$(echo /usr/lib/postgresql/*/bin):$PATH
export PGHOST=/tmp
run() {
    setpriv --reuid=postgres --regid=postgres --clear-groups "$@"
}
options="-c listen_addresses= -c unix_socket_directories=/tmp -c jit=off -c maintenance_work_mem=4MB"
run pg_ctl --pgdata=/data --wait --timeout=600 --silent start --options="$options -c shared_buffers=8MB"
run pgbench --initialize --init-steps=dtGp --unlogged-tables --scale=10 --quiet
run pg_ctl --pgdata=/data --wait --timeout=600 --silent restart --options="$options -c shared_buffers=128MB"
run pgbench --select-only --no-vacuum --rate=100 --time=86400
