-- The tables of the PostgreSQL store, which docs/postgres.md describes.

create table store (
  is_one boolean primary key default true check (is_one),
  -- The cluster format. No row has a newer one, and only workers that support it may join.
  version int not null,
  -- The name of the cluster, and the secret with which its workers authenticate each other.
  cluster text not null,
  secret text not null,
  -- The number of migrations that have been applied.
  migrations int not null default 1,
  -- Commit indexes below this value date from before a restore, or from before the database lost commits.
  floor bigint not null default 0,
  -- The server run and WAL timeline on which the current sessions began.
  server text,
  timeline text,
  -- copy_id changes when a dump is restored. skipped lists the commit index ranges left out at server changes.
  copy_id text,
  skipped int8range[] not null default '{}',
  restore_id text not null default '',
  -- The number of backup parts that the latest restore has loaded; -1 if it was aborted.
  restore_parts int not null default -1,
  -- The time at which the latest backup part arrived; null unless a restore is in progress.
  restore_time timestamptz
);

-- Detects restored dumps. This row is never updated, so its xmin changes only when a dump is restored.
create table marker (is_one boolean primary key default true check (is_one));
insert into marker default values;

create table sessions (
  session text primary key,
  process text not null,
  worker text not null,
  address text not null,
  -- The version of actorum that the worker runs, and the newest format that it supports.
  program text not null,
  newest_format int not null,
  -- The fingerprints of the worker's machines, as JSON (see code.ts).
  code text not null,
  joined_at timestamptz not null default clock_timestamp(),
  expires_at timestamptz not null,
  ended_at timestamptz,
  -- The lease duration; null once the lease has certainly expired. A lease can outlast its session, for reads.
  lease interval,
  -- The start time of the server that granted the lease. awaited_by is that of a later server waiting for it to end.
  granted_by timestamptz not null default pg_postmaster_start_time(),
  awaited_by timestamptz,
  -- The index of the session's latest commit. The next commit must present it, so that none is skipped.
  last_index bigint not null,
  full_mailboxes json not null default '[]',
  -- The worker is shutting down, so the others take its share of the partitions.
  is_leaving boolean not null default false
) with (fillfactor = 30);
create index on sessions (joined_at) where ended_at is null;
create index on sessions (ended_at) where ended_at is not null;
create index on sessions (joined_at) where lease is not null;

create table partitions (
  partition smallint primary key,
  session text,
  epoch bigint not null default 0,
  -- The commit index of the latest actor deletion whose tombstone has been purged from the table steps.
  purged_index bigint not null default 0
) with (fillfactor = 50);
insert into partitions select generate_series(0, 255);

create table actor_rows (
  index bigint not null,
  -- The index at which the actor was created. Its history has the steps with index >= born and number >= first_step.
  born bigint not null,
  first_step bigint not null,
  next_step bigint not null,
  since_ms bigint not null,
  due_ms double precision,
  partition smallint not null,
  needs_recovery boolean not null,
  name text collate "C" primary key,
  summary text collate "C" not null,
  view text not null,
  details text not null,
  -- The summary and the indexed fields, as the JSON of an EncodedListing.
  listing text not null,
  -- If one of these is set, view or details holds only a delta from that base in long_texts. long_length is the total
  -- length of the texts that such deltas build.
  view_base bigint,
  details_base bigint,
  long_length int not null default 0
) with (fillfactor = 70);
-- These indexes are partial, so that the planner cannot pick one of them for a lookup by name and scan it whole.
create index on actor_rows (summary, name) where summary is not null;
create index on actor_rows (summary, since_ms, name) where summary is not null;
create index on actor_rows (due_ms, name) where due_ms is not null;
create index on actor_rows (partition) where needs_recovery;

-- The bases of long views and details; see long-texts.ts. A base is named after the commit index at which it began, and
-- is the concatenation of its parts. stop is the offset in bytes at which a part ends. No row is ever updated.
create table long_texts (
  base bigint,
  stop int,
  name text collate "C",
  field text collate "C",
  part text not null,
  primary key (name, field, base, stop)
);

-- Counts actors by type and summary (state, status, version). Each worker updates its own shard, to avoid locks.
create table summaries (
  type text collate "C",
  summary text collate "C",
  shard smallint,
  count bigint not null,
  status text not null,
  -- The JSON of the ActorSummary.
  content text not null,
  primary key (type, summary, shard)
) with (fillfactor = 50);

-- The secondary indexes that machines declare in meta.indexes. src/server/wire/index-entries.ts has the format.
create table index_entries (entry text collate "C" primary key);

-- The steps of all actors, for histories and streams. The deletion of an actor is a step with the number -1.
create table steps (
  index bigint,
  number bigint not null,
  before bigint not null,
  name text collate "C",
  cause text not null,
  view text not null,
  emitted text not null,
  -- If long_base is set, view holds only a delta from that base in long_texts, and length is the full view's length.
  long_base bigint,
  length int,
  -- Whether the actor has the same state value and status as before this step.
  keeps_state boolean not null default false,
  primary key (name, index)
);

-- Most steps rewrite these texts, and LZ4 is several times faster than the default. It needs PostgreSQL 14.
do $$ begin
  if exists (select from pg_settings where name = 'default_toast_compression' and 'lz4' = any(enumvals)) then
    execute 'alter table actor_rows alter view set compression lz4, alter details set compression lz4';
    execute 'alter table long_texts alter part set compression lz4';
    execute 'alter table steps alter view set compression lz4';
  end if;
end $$;

-- An actor's data up to index that sweep removes when it is due: 'steps' numbered below first_step, the 'tombstone' of
-- its deletion, unused 'bases', or the 'outcomes' in its idempotency records. Steps wait, so that slow streams can catch up.
create table garbage (
  due timestamptz not null,
  index bigint,
  first_step bigint,
  partition smallint not null,
  name text collate "C",
  kind text,
  primary key (index, name, kind)
);
create index on garbage (due);

-- Idempotency records, by client id (key) and request number. In the row with the number -1, index holds the number
-- below which the client has acknowledged all answers. A long client id is kept in series, and key has its hash.
-- actor is set if outcome holds data of that actor.
create table requests (
  number bigint,
  index bigint not null,
  hash bigint not null,
  expires_at timestamptz not null,
  key text collate "C",
  series text,
  outcome text not null,
  actor text collate "C",
  primary key (key, number)
);
create index on requests (expires_at);
create index on requests (actor, index) where actor is not null;

-- Pending messages between actors. epoch is that of the last owner that has counted the message, characters is the
-- length of the event, and is_dead_letter marks a dead letter. client_id names the idempotency record of its key.
-- sender names the actor or the transaction whose messages share the executor with those of other senders.
create sequence outbox_position;
create table outbox (
  position bigint not null,
  index bigint not null,
  epoch bigint not null default 0,
  place int not null,
  characters int not null,
  partition smallint not null,
  is_dead_letter boolean not null default false,
  id text collate "C" primary key,
  receiver text collate "C" not null,
  message text not null,
  client_id text collate "C",
  sender text collate "C" not null
);
-- These indexes are partial, so that the planner cannot pick one of them for a lookup by id and scan it whole.
create index on outbox (partition, epoch desc, position, index, place) where partition is not null;
create index on outbox (receiver, is_dead_letter, position, index, place) where receiver is not null;
create index on outbox (position) where position > 0;
create index on outbox using hash (client_id) where client_id is not null;
