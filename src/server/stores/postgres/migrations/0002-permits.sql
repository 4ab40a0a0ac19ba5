-- The queues for the concurrency of sources; see permits.ts. There is a row for each invocation that runs or waits.
-- id identifies the invocation, and queue its source and concurrency key. Both are hashes.
create table permits (
  rank double precision not null,
  -- Orders the requests that have the same rank.
  place bigint not null,
  -- The epoch of the partition in which its owner has claimed the row, or 0. An unclaimed row only holds its place.
  epoch bigint not null,
  -- The call of sync_permits that has reported the grant to the session, or 0.
  reported_by bigint not null default 0,
  concurrency int not null,
  partition smallint not null,
  is_granted boolean not null default false,
  id text collate "C" primary key,
  queue text collate "C" not null,
  session text collate "C"
);
-- These indexes are partial, so that the planner cannot pick one of them for a lookup by id and scan it whole.
create index on permits (queue, is_granted, rank, place) where queue is not null;
create index on permits (partition, epoch) where partition is not null;
create index on permits (session, reported_by) where is_granted and session is not null;

-- The number of the session's latest call of sync_permits.
alter table sessions add column permit_calls bigint not null default 0;
