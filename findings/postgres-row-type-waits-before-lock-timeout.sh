#!/usr/bin/env bash
# PostgreSQL 13.23: "SET lock_timeout" on a function does not cover all waits of its call. If the function returns the row
# type of a locked table, a new connection waits for that lock before the setting applies. Seen: "returns table (…)" ends with
# "lock timeout" after 100 ms, and "returns setof" only with the "statement timeout" of the connection.
# load_actors in src/server/stores/postgres/migrations/functions.sql therefore lists its columns.
set -euo pipefail
folder=$(mktemp -d)
chmod 777 "$folder"
cd "$folder"
# PostgreSQL does not run as root.
as=()
if [ "$(id -u)" = 0 ]; then as=(setpriv --reuid 65534 --regid 65534 --clear-groups); fi
trap '"${as[@]}" env/bin/pg_ctl -D data -s -m immediate stop; rm -rf "$folder"' EXIT
micromamba create -y -q -p "$folder/env" -c conda-forge postgresql=13.23 >/dev/null
"${as[@]}" env/bin/initdb -D data -U admin -A trust --no-locale --no-sync >/dev/null
"${as[@]}" env/bin/pg_ctl -D data -s -w -l log -o "-h '' -k $folder -c autovacuum=off" start
sql() { env/bin/psql -h "$folder" -U admin -d postgres -qAt "$@"; }
sql <<'SQL'
create table items (id int);
create function by_columns() returns table (id int) language plpgsql set lock_timeout = '100ms'
  as 'begin return query select * from items; end';
create function by_type() returns setof items language plpgsql set lock_timeout = '100ms'
  as 'begin return query select * from items; end';
SQL
sql -c 'begin; lock table items; select pg_sleep(60)' >/dev/null 2>&1 &
until [ "$(sql -c "select count(*) from pg_stat_activity where wait_event = 'PgSleep'")" = 1 ]; do sleep 0.1; done
call() { sql -c "set statement_timeout = '3s'" -c "select * from $1()" 2>&1 || true; }
call by_columns | grep 'lock timeout'
call by_type | grep 'statement timeout'
echo 'as described'
