-- The latest commits of each session, from which other workers learn which of their streams have new steps. A commit has
-- the indexes above previous, up to latest. actors holds the hashes of the names that it has changed (hashName in
-- rows.ts). Any commit may be missing, and changed_actors detects that.
create table commits (
  previous bigint not null,
  latest bigint,
  session text collate "C",
  actors int[] not null,
  primary key (session, latest)
);
