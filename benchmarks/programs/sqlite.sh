#!/bin/sh
# Write a table of 60 MB, and scan it twenty times. That needs little memory, except for the page cache.
set -e
sqlite3 /tmp/items.db 'CREATE TABLE items AS SELECT zeroblob(3500) AS body FROM generate_series(1, 15000)'
for _ in $(seq 20); do
    sqlite3 /tmp/items.db 'SELECT count(*) FROM items'
done
