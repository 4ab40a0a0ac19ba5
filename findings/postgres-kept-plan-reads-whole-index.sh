#!/usr/bin/env bash
# PostgreSQL 18.6: after VACUUM ANALYZE of an empty table, the generic plan for a search by primary key takes another index,
# in which the key is the second column, and reads it through. enable_seqscan = off does not prevent that, and the plan stays
# while the table grows. Seen: "Index Scan using plain_by_state". With a condition on that index, the plan takes the primary key.
# src/server/stores/postgres/migrations/functions.sql has such conditions, and test/server/stores/postgres/plans.test.ts counts the pages of each call.
set -euo pipefail
folder=$(mktemp -d)
chmod 777 "$folder"
cd "$folder"
# PostgreSQL does not run as root.
as=()
if [ "$(id -u)" = 0 ]; then as=(setpriv --reuid 65534 --regid 65534 --clear-groups); fi
trap '"${as[@]}" env/bin/pg_ctl -D data -s -m immediate stop; rm -rf "$folder"' EXIT
micromamba create -y -q -p "$folder/env" -c conda-forge postgresql=18.6 >/dev/null
"${as[@]}" env/bin/initdb -D data -U admin -A trust --no-locale --no-sync >/dev/null
"${as[@]}" env/bin/pg_ctl -D data -s -w -l log -o "-h '' -k $folder -c autovacuum=off" start
sql() { env/bin/psql -h "$folder" -U admin -d postgres -qAt "$@"; }
plan() {
  sql <<SQL
create table $1 (name text primary key, state text not null, more text);
create index ${1}_by_state on $1 (state, name) $2;
vacuum analyze $1;
set plan_cache_mode = force_generic_plan;
set enable_seqscan = off;
set enable_bitmapscan = off;
prepare find (text) as select * from $1 where name = any(array[\$1, 'b']);
execute find('a');
insert into $1 select i, 'open' from generate_series(1, 50000) i;
explain execute find('a');
SQL
}
plan plain '' | grep 'Index Scan using plain_by_state'
plan guarded 'where state is not null' | grep 'Index Scan using guarded_pkey'
echo 'as described'
