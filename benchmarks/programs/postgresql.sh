#!/bin/sh
# Fill shared buffers of 400 MB with one table, and read random rows through its index.
set -e
PATH=$(echo /usr/lib/postgresql/*/bin):$PATH
run() {
    setpriv --reuid=postgres --regid=postgres --clear-groups "$@"
}
run pg_ctl --pgdata=/data --wait --timeout=600 --silent start \
    --options="-c shared_buffers=400MB -c listen_addresses= -c unix_socket_directories=/tmp -c jit=off"
run psql --host=/tmp --quiet --tuples-only --set=ON_ERROR_STOP=1 <<'SQL'
CREATE UNLOGGED TABLE items (id integer PRIMARY KEY, body text);
INSERT INTO items SELECT id, repeat('x', 1900) FROM generate_series(1, 180000) AS id;
SELECT sum((SELECT octet_length(body) FROM items WHERE id = n * 7919 % 180000 + 1)) FROM generate_series(1, 100000) AS n;
SQL
run pg_ctl --pgdata=/data --wait --timeout=600 --silent stop
