-- The functions and views of the PostgreSQL store. schema.ts describes the placeholders. A worker runs this whole file
-- if the schema has another version of it. Replacing keeps the grants and the views that users have added.
-- Workers perform each write with a single function call. This makes the write one transaction, so a paused worker
-- never holds a lock. PostgreSQL also caches query plans inside functions, even behind PgBouncer. Text values are
-- escaped with toText from rows.ts.
--
-- Functions that return large rows stop after 4000000 bytes, which is PART_BYTES in schema.ts. Functions that return
-- timer deadlines set extra_float_digits and cast with ::text::numeric, because a server may round doubles on output.

-- The signatures of formats 19 to 24. They would make calls of their successors ambiguous.
drop function if exists topology(), renew(text, int, bigint, json, boolean), load_actors(text[]),
  load_requests(text[], bigint[]), read_messages(text[], bigint[], text[], boolean[], text[], bigint[], int[], int[]),
  commit_changes(text, int, bigint, bigint, smallint[], bigint[], text, text, text, text, text, text, text, text, text, text, text, text, text);

create or replace function highest_index() returns bigint language plpgsql stable $settings as $$ begin
  return greatest((select floor from store where is_one), (select max(last_index) from sessions));
end $$;

create or replace function end_sessions(ended text[]) returns void language plpgsql $settings as $$ begin
  update sessions set ended_at = clock_timestamp() where session = any(ended) and ended_at is null;
  update partitions set session = null where session = any(ended);
end $$;

create or replace function end_leases(ended text[]) returns void language plpgsql $settings as $$ begin
  if ended = '{}' then return; end if;
  perform end_sessions(ended);
  update sessions set lease = null where session = any(ended);
end $$;

-- Reports whether a lease granted by a previous server may still be valid, so that a worker could still read from that
-- server. The two clocks may differ, so this server waits for the full duration of each such lease.
create or replace function awaits_leases() returns boolean language plpgsql $settings as $$ begin
  update sessions set awaited_by = pg_postmaster_start_time(), expires_at = clock_timestamp() + lease
    where lease is not null and pg_postmaster_start_time() not in (granted_by, coalesce(awaited_by, granted_by));
  perform end_leases(array(
    select session from sessions where lease is not null and awaited_by is not null and expires_at < clock_timestamp()));
  return exists(select from sessions where lease is not null and awaited_by is not null);
end $$;

create or replace function abort_restore() returns void language plpgsql $settings as $$ begin
  truncate actor_rows, long_texts, summaries, index_entries, steps, garbage, requests;
  -- Delete only the restored messages, which have position 0. Applications may have sent others during the restore.
  delete from outbox where position = 0;
  update store set restore_time = null, restore_parts = -1 where is_one;
end $$;

create or replace function now_ms() returns bigint language plpgsql $settings as $$ begin
  return round(extract(epoch from clock_timestamp()) * 1000);
end $$;

create or replace function topology(at_ms bigint default now_ms()) returns json language plpgsql stable $settings as $$ begin
  return (select json_build_object(
    'version', version, 'cluster', cluster, 'nowMs', at_ms,
    'skipped', (select coalesce(json_agg(json_build_array(lower(r), upper(r))), '[]') from unnest(skipped) r),
    'codes', (select coalesce(json_agg(code::json order by code), '[]')
      from (select distinct code from sessions where ended_at is null) s),
    'sessions', (select coalesce(json_agg(json_build_object(
        'session', session, 'process', process, 'worker', worker, 'address', address, 'full', full_mailboxes,
        'isLeaving', is_leaving) order by joined_at, session), '[]')
      from sessions where ended_at is null),
    'owners', (select json_agg(session order by partition) from partitions)) from store where is_one);
end $$;

create or replace function present_copy() returns text language plpgsql stable $settings as $$ begin
  return concat_ws(' ', (select xmin from marker where is_one), 'store'::regclass::oid,
    (select oid from pg_database where datname = current_database()));
end $$;

-- Identifies this run of the server and this copy of the tables. Commits can be lost only when it changes.
create or replace function present_server() returns text language plpgsql stable $settings as $$ begin
  return concat_ws(' ', (extract(epoch from pg_postmaster_start_time()) * 1000)::bigint, present_copy());
end $$;

-- Returns the server's WAL timeline, which changes after a promotion or a point-in-time recovery. Returns null if the
-- server does not expose its WAL.
create or replace function present_timeline() returns text language plpgsql $settings as $$ begin
  return left(pg_walfile_name(pg_current_wal_lsn()), 8);
exception when others then return null;
end $$;

-- Returns a position behind all messages, and moves the sequence there. Logical replication does not copy its value.
create or replace function realign_position() returns bigint language plpgsql $settings as $$
declare
  highest constant bigint := coalesce((select max(position) from outbox where position > 0), 0);
  drawn bigint;
begin
  loop
    drawn := nextval('outbox_position');
    if drawn > highest then return drawn; end if;
    perform setval('outbox_position', highest);
  end loop;
end $$;

-- Starts a worker's session. If the worker must retry later, returns the reason as a string. To detect lost commits,
-- the worker passes its latest confirmed commit (known_index) and its previous session (null if that had none).
create or replace function join_cluster(
  own text, own_process text, own_worker text, own_address text, own_program text, own_code text, lease_ms int,
  known_session text, known_index bigint, own_format int, own_newest_format int
) returns json language plpgsql $settings as $$
declare
  state store;
  has_lost boolean;
  is_copy boolean;
  used bigint;
  clock bigint;
  first_index bigint;
  restoring constant json := '"the cluster is restoring a backup"';
begin
  if current_setting('synchronous_commit') = 'off' then perform set_config('synchronous_commit', 'on', true); end if;
  select * into state from store where is_one for update;
  -- The row is missing while pg_restore is still loading this table.
  if not found then return restoring; end if;
  if state.version > own_newest_format then return '"the cluster has moved to a newer format"'; end if;
  is_copy := coalesce(state.copy_id <> present_copy(), false);
  -- The time since 2026 in ticks of 10 microseconds, as in chooseUnusedIndex. Indexes stay below 10^14.
  clock := (extract(epoch from clock_timestamp()) - 1767225600) * 100000;
  if state.restore_time > clock_timestamp() - interval '10 seconds' then return restoring; end if;
  if state.restore_time is not null then perform abort_restore(); end if;
  perform end_leases(array(select session from sessions where lease is not null and process = own_process));
  if awaits_leases() then return '"the database has a new server, which waits until the leases of the old one have ended"'; end if;
  has_lost := known_index <@ any(state.skipped) or known_index > case when known_session is null then highest_index()
    else coalesce((select last_index from sessions where session = known_session), 0) end;
  if state.server <> present_server() or (has_lost and state.floor <= known_index) then
    -- Skip ahead, because clients may have seen the indexes of lost commits, which must not be reused. New indexes
    -- start at the time in ticks. Indexes grow more slowly than that, so it exceeds all lost ones unless the
    -- clock was set back. Two restores of the same backup also get different indexes this way.
    perform end_sessions(array(select session from sessions where ended_at is null));
    used := greatest(highest_index(), known_index);
    first_index := case when clock > used and clock < 9e13 then clock else used + 2 * 4294967296 + clock % 4294967296 end;
    update store set skipped = int8range(highest_index() + 1, first_index) || skipped[:15],
      floor = case when has_lost or is_copy then first_index else floor end where is_one;
  end if;
  perform realign_position();
  if has_function_privilege('public', 'send'::regproc, 'execute') then revoke execute on function send from public; end if;
  update store set server = present_server(), timeline = present_timeline(), copy_id = present_copy() where is_one;
  -- A database that has gone back in time may have lost the format that this worker writes.
  update store set version = own_format where is_one and version < own_format;
  insert into sessions (session, process, worker, address, program, newest_format, code, lease, expires_at, last_index) values (
    own, own_process, own_worker, own_address, own_program, own_newest_format, own_code, lease_ms * interval '1 ms',
    clock_timestamp() + lease_ms * interval '1 ms', coalesce(first_index, highest_index()));
  return json_build_object('index', (select last_index from sessions where session = own), 'hasLost', has_lost,
    'isCopy', is_copy, 'hasNewTimeline', coalesce(state.timeline <> present_timeline(), false));
end $$;

-- Raises the cluster format to the newest one that all workers support. A worker still counts for a minute after its
-- session, because it may be restarting or reconnecting. The lock keeps workers from joining meanwhile.
create or replace function raise_format() returns void language plpgsql $settings as $$
declare
  common int;
begin
  if current_setting('synchronous_commit') = 'off' then perform set_config('synchronous_commit', 'on', true); end if;
  perform from store where is_one for update skip locked;
  if not found then return; end if;
  common := least(
    (select min(newest_format) from sessions where lease is not null),
    (select min(newest_format) from sessions where ended_at > now() - interval '1 minute'));
  update store set version = common where is_one and version < common;
end $$;

-- Extends a lease. The result has the topology only if it differs from the one with known_digest.
create or replace function renew(own text, lease_ms int, known_index bigint, mailboxes json, leaves boolean, known_digest text)
returns json language plpgsql $settings as $$
declare
  present json;
  digest text;
begin
  if current_setting('synchronous_commit') = 'off' then perform set_config('synchronous_commit', 'on', true); end if;
  update sessions set expires_at = clock_timestamp() + lease_ms * interval '1 ms', full_mailboxes = mailboxes, is_leaving = leaves
    where session = own and ended_at is null and last_index >= known_index
      and present_server() = (select server from store where is_one);
  if not found then return null; end if;
  perform end_leases(array(
    select session from sessions where lease is not null and expires_at < clock_timestamp() for update skip locked));
  present := topology(0);
  digest := encode(sha256(convert_to(present::text, 'UTF8')), 'base64');
  if digest = known_digest then return json_build_object('nowMs', now_ms()); end if;
  return json_build_object('nowMs', now_ms(), 'changed', json_build_object('digest', digest, 'topology', present));
end $$;

-- Serializes all changes of permits, until the transaction ends.
create or replace function lock_permits() returns void language plpgsql $settings as $$ begin
  perform pg_advisory_xact_lock('permits'::regclass::oid::bigint);
end $$;

-- Returns until when a start at start_ms counts. Each grant adds up the rows of its queue, so the starts of a large rate
-- share about a thousand of them.
create or replace function end_of_period(start_ms float8, rate int, period_ms float8) returns float8
language plpgsql immutable $settings as $$
declare
  step_ms constant float8 := period_ms / 1000;
begin
  return case when rate > 1000 then ceil((start_ms + period_ms) / step_ms) * step_ms else start_ms + period_ms end;
end $$;

-- Lets the starts that these permits hold count for one period from now. A permit that no attempt has used counts for
-- nothing, and neither does one that no session has learned of.
create or replace function begin_periods(ids text[]) returns void language plpgsql $settings as $$
declare
  present_ms constant float8 := extract(epoch from clock_timestamp()) * 1000;
begin
  with begun as (update permits set holds_start = false where id = any(ids) and holds_start
    returning queue, period_ms, end_of_period(present_ms, rate, period_ms) as end_ms, is_used and reported_by > 0 as counts)
  insert into starts (until_ms, count, queue, period_ms)
    select end_ms, count(*), queue, min(period_ms) from begun where counts group by queue, end_ms
    on conflict (queue, until_ms) do update set count = starts.count + excluded.count;
end $$;

-- Replaces the aliases of a queue, if they have changed.
create or replace function set_aliases(own_queue text, wanted jsonb) returns void language plpgsql $settings as $$
declare
  stored constant jsonb := (select coalesce(jsonb_agg(to_jsonb(a) - 'queue'), '[]') from aliases a where queue = own_queue);
begin
  if stored @> wanted and wanted @> stored then return; end if;
  delete from aliases where queue = own_queue;
  insert into aliases select is_former, shares_concurrency, own_queue, alias from jsonb_populate_recordset(null::aliases, wanted);
end $$;

-- Returns a queue, and all that have a name in common with it. A former name of both does not link them.
create or replace function related_queues(own_queue text, for_rate boolean) returns text[] language plpgsql $settings as $$ begin
  return array(
    with own as (select own_queue collate "C" as alias, false as is_former union all
      select alias, is_former from aliases where queue = own_queue and (for_rate or shares_concurrency))
    select alias from own union select other.queue from own, lateral (select queue from aliases a
      where a.alias = own.alias and not (a.is_former and own.is_former) and (for_rate or a.shares_concurrency) offset 0) other);
end $$;

-- Grants the free permits of some queues, and of the related ones, to their oldest requests. Returns the partitions of
-- other sessions that got one.
create or replace function grant_permits(own text, queues text[]) returns smallint[] language plpgsql $settings as $$
declare
  present_ms constant float8 := extract(epoch from clock_timestamp()) * 1000;
  own_queue text;
  is_alone boolean;
  related text[];
  free int;
  own_rate int;
  own_period_ms float8;
  counted int;
  alarm_ms float8;
  granted record;
  others smallint[] := '{}';
begin
  for own_queue, is_alone, free, own_rate, own_period_ms in select q.queue, q.is_alone, head.concurrency, head.rate, head.period_ms
    from (select distinct unnest(r.found) as queue, cardinality(r.found) = 1 as is_alone
      from (select distinct unnest(queues) as queue) g, related_queues(g.queue, true) r (found)) q,
      lateral (select * from permits p where p.queue = q.queue collate "C" and not is_granted order by rank, place limit 1) head
    order by head.rank, head.place
  loop
    related := case when is_alone then array[own_queue] else related_queues(own_queue, false) end;
    free := free - (select count(*) from unnest(related) r (queue),
      lateral (select from permits p where p.queue = r.queue and is_granted offset 0) holders);
    if own_rate is not null and free > 0 then
      if not is_alone then related := related_queues(own_queue, true); end if;
      -- After a deploy that shortens the period, the earlier starts count for only the new one.
      select coalesce(sum(s.count), 0), min(s.end_ms) filter (where s.end_ms < s.until_ms) into counted, alarm_ms
        from unnest(related) r (queue), lateral (select count, until_ms, until_ms - greatest(0, period_ms - own_period_ms) as end_ms
          from starts where starts.queue = r.queue offset 0) s
        where s.end_ms > present_ms;
      -- The expiry of this empty row has the queue looked at again.
      if alarm_ms is not null then
        insert into starts (until_ms, count, queue, period_ms) values (alarm_ms, 0, own_queue, own_period_ms) on conflict do nothing;
      end if;
      free := least(free, own_rate - counted - (select count(*) from unnest(related) r (queue),
        lateral (select from permits p where p.queue = r.queue and is_granted and holds_start offset 0) holders));
    end if;
    continue when free <= 0;
    for granted in update permits set is_granted = true, holds_start = rate is not null where id = any(array(
      select id from permits where queue = own_queue and not is_granted order by rank, place limit free))
      returning partition, session
    loop
      if granted.session <> own and granted.partition <> all(others) then others := others || granted.partition; end if;
    end loop;
  end loop;
  return others;
end $$;

-- Stores a session's requests for permits, deletes those that it has released, and returns its new grants. A request
-- that is stored again loses its grant. Up to most_purged rows that the session has not claimed in the partitions
-- purged are deleted. Returns null if the session has ended. A retry has the same number, and changes nothing.
-- A released item with keeps_permit only begins its period, and one with is_used only sets that column. clock is
-- PermitRequest.clock, and rank is on the database's clock.
create or replace function sync_permits(
  own text, number bigint, requested json, released json, purged smallint[], most_purged int
) returns json language plpgsql $settings as $$
declare
  latest bigint;
  queues text[];
  stale text[] := '{}';
  others smallint[] := '{}';
  present_ms float8;
  used record;
  described record;
  idle_queue text;
begin
  -- If the server loses this commit, it also ends all sessions, and their successors request the permits again.
  perform set_config('synchronous_commit', 'off', true);
  perform lock_permits();
  select permit_calls into latest from sessions
    where session = own and ended_at is null and granted_by = pg_postmaster_start_time() for no key update;
  if not found or latest > number then return null; end if;
  if latest < number then
    update sessions set permit_calls = number where session = own;
    present_ms := extract(epoch from clock_timestamp()) * 1000;
    for used in select r.id, r.is_used from json_to_recordset(released) r (id text, partition smallint, is_used boolean)
      where r.is_used is not null and exists(select from partitions p where p.partition = r.partition and p.session = own offset 0)
    loop
      update permits set is_used = used.is_used where id = used.id;
    end loop;
    for described in select * from json_to_recordset(requested) r (queue text, aliases jsonb) where r.aliases is not null loop
      perform set_aliases(described.queue, described.aliases);
    end loop;
    perform begin_periods(array(
      select r.id from (select * from json_to_recordset(requested) r (id text, partition smallint)
        union all select id, partition from json_to_recordset(released) r (id text, partition smallint, is_used boolean)
          where is_used is null) r
      where exists(select from partitions p where p.partition = r.partition and p.session = own offset 0)));
    with stored as (
      insert into permits (id, queue, rank, place, concurrency, rate, period_ms, is_used, partition, epoch, session)
      select r.id, r.queue,
        coalesce((select o.rank from permits o where o.id = r.id and (r.clock = 'owner' or r.clock = 'now' and o.epoch <> r.epoch)),
          case when r.clock = 'now' then present_ms else r.rank end),
        r.place, r.concurrency, r.rate, r.period_ms, coalesce(r.is_used, true), r.partition,
        case when r.is_claim then r.epoch else 0 end, case when r.is_claim then own end
      from json_to_recordset(requested)
        r (id text, queue text, rank float8, clock text, place bigint, concurrency int, rate int, period_ms float8,
          is_used boolean, partition smallint, epoch bigint, is_claim boolean)
      where exists(select from partitions p where p.partition = r.partition and p.epoch = r.epoch and p.session = own offset 0)
      on conflict (id) do update set queue = excluded.queue, rank = excluded.rank, concurrency = excluded.concurrency,
        rate = excluded.rate, period_ms = excluded.period_ms, is_used = excluded.is_used,
        epoch = excluded.epoch, session = excluded.session, is_granted = false, reported_by = 0
      returning queue)
    -- This statement still sees the old rows. A deploy can move a request to another queue, which frees a permit there.
    select array(select queue from stored union select o.queue from json_to_recordset(requested) r (id text),
      lateral (select queue from permits where id = r.id offset 0) o) into queues;
    stale := array(
      select s.id from unnest(purged) g (partition),
        lateral (select epoch from partitions p where p.partition = g.partition and p.session = own offset 0) p,
        lateral (select id from permits s where s.partition = g.partition and s.epoch < p.epoch limit most_purged) s
      limit most_purged);
    if cardinality(stale) > 0 then perform begin_periods(stale); end if;
    with expired as (
      delete from starts where ctid = any(array(select ctid from starts where until_ms <= present_ms order by until_ms limit most_purged))
      returning queue),
    deleted as (
      delete from permits where id = any(stale || array(
        select r.id from json_to_recordset(released) r (id text, partition smallint, keeps_permit boolean, is_used boolean)
        where r.keeps_permit is null and r.is_used is null
          and exists(select from partitions p where p.partition = r.partition and p.session = own offset 0)))
      returning queue)
    select queues || array(select queue from deleted union select queue from expired) into queues;
    others := grant_permits(own, queues);
    for idle_queue in select q.queue from (select distinct unnest(queues) as queue) q
      where exists(select from aliases a where a.queue = q.queue offset 0)
        and not exists(select from permits p where p.queue = q.queue offset 0)
        and not exists(select from starts s where s.queue = q.queue offset 0)
    loop
      delete from aliases where queue = idle_queue;
    end loop;
    update permits set reported_by = number where is_granted and session = own and reported_by = 0;
  end if;
  return json_build_object('others', others, 'isPurged', latest < number and cardinality(stale) < most_purged,
    'nextMs', (select greatest(1, ceil(until_ms - extract(epoch from clock_timestamp()) * 1000)) from starts
      where until_ms is not null order by until_ms limit 1),
    'granted', array(select id from permits where is_granted and session = own and reported_by = number order by rank, place));
end $$;

create or replace function acquire(own text, share int) returns json language plpgsql $settings as $$
declare
  has_permits boolean;
begin
  update sessions set last_index = last_index where session = own and ended_at is null;
  if not found then return null; end if;
  update partitions set session = own, epoch = epoch + 1 where partition = any(array(
    select partition from partitions where session is null order by partition
    limit greatest(0, share - (select count(*) from partitions where session = own)) for update skip locked));
  has_permits := exists(select from partitions p,
    lateral (select from permits where partition = p.partition limit 1) one where p.session = own);
  return json_build_object('index', highest_index(), 'hasPermits', has_permits, 'claims', (
    select coalesce(json_agg(json_build_array(partition, epoch) order by partition), '[]') from partitions where session = own));
end $$;

create or replace function release(own text, released smallint[], epochs bigint[]) returns void language plpgsql $settings as $$ begin
  update partitions p set session = null from unnest(released, epochs) r (partition, epoch)
    where p.partition = r.partition and p.epoch = r.epoch and p.session = own;
end $$;

-- Each text argument holds all fields of all its rows, joined by SEPARATOR of schema.ts. Writes.lists in rows.ts builds
-- them.
create or replace function write(batch_position bigint,
  new_rows text, deleted text, counts text, new_steps text, old_steps text, new_requests text, sent text,
  taken text, kept text, discarded text, old_entries text, new_entries text, appended text) returns void language plpgsql $settings as $$
declare
  fields text[];
begin
  if new_rows is not null then
    fields := string_to_array(new_rows, E'\x01,');
    insert into actor_rows (name, partition, index, born, first_step, next_step, since_ms, due_ms, needs_recovery, summary, listing,
      view, view_base, details, details_base, long_length)
    select fields[at + 0], fields[at + 1]::smallint, fields[at + 2]::bigint, fields[at + 3]::bigint,
      fields[at + 4]::bigint, fields[at + 5]::bigint, fields[at + 6]::bigint, nullif(fields[at + 7], '')::float8,
      fields[at + 8]::boolean, fields[at + 9], fields[at + 10], fields[at + 11], nullif(fields[at + 12], '')::bigint,
      fields[at + 13], nullif(fields[at + 14], '')::bigint, fields[at + 15]::int
    from generate_series(1, cardinality(fields), 16) at
    on conflict (name) do update set
      index = excluded.index, born = excluded.born, first_step = excluded.first_step, next_step = excluded.next_step,
      since_ms = excluded.since_ms, due_ms = excluded.due_ms, needs_recovery = excluded.needs_recovery,
      summary = excluded.summary, listing = excluded.listing,
      view_base = excluded.view_base, details_base = excluded.details_base, long_length = excluded.long_length,
      -- Assigning a column to itself keeps its TOAST pointer. An equal new value would be written to the WAL again.
      view = case when actor_rows.view = excluded.view then actor_rows.view else excluded.view end,
      details = case when actor_rows.details = excluded.details then actor_rows.details else excluded.details end;
  end if;
  if appended is not null then
    fields := string_to_array(appended, E'\x01,');
    insert into long_texts (name, field, base, stop, part)
    select fields[at + 0], fields[at + 1], fields[at + 2]::bigint, fields[at + 3]::int, fields[at + 4]
    from generate_series(1, cardinality(fields), 5) at;
  end if;
  if deleted is not null then
    delete from actor_rows where name = any(string_to_array(deleted, E'\x01,'));
  end if;
  if counts is not null then
    fields := string_to_array(counts, E'\x01,');
    insert into summaries (type, summary, shard, count, status, content)
    select fields[at + 0], fields[at + 1], fields[at + 2]::smallint, fields[at + 3]::bigint, fields[at + 4],
      fields[at + 5]
    from generate_series(1, cardinality(fields), 6) at
    on conflict (type, summary, shard) do update set count = summaries.count + excluded.count;
  end if;
  if old_entries is not null then
    delete from index_entries where entry = any(string_to_array(old_entries, E'\x01,'));
  end if;
  if new_entries is not null then
    insert into index_entries select unnest(string_to_array(new_entries, E'\x01,'));
  end if;
  if new_steps is not null then
    fields := string_to_array(new_steps, E'\x01,');
    insert into steps (name, index, number, before, cause, view, long_base, length, emitted, keeps_state)
    select fields[at + 0], fields[at + 1]::bigint, fields[at + 2]::bigint, fields[at + 3]::bigint, fields[at + 4],
      fields[at + 5], nullif(fields[at + 6], '')::bigint, nullif(fields[at + 7], '')::int, fields[at + 8], fields[at + 9]::boolean
    from generate_series(1, cardinality(fields), 10) at;
  end if;
  if old_steps is not null then
    fields := string_to_array(old_steps, E'\x01,');
    insert into garbage (name, partition, index, first_step, kind, due)
    select fields[at + 0], fields[at + 1]::smallint, fields[at + 2]::bigint, nullif(fields[at + 3], '')::bigint,
      fields[at + 4], now() + fields[at + 5]::interval
    from generate_series(1, cardinality(fields), 6) at;
  end if;
  if new_requests is not null then
    fields := string_to_array(new_requests, E'\x01,');
    insert into requests (key, series, number, index, hash, outcome, actor, expires_at)
    select fields[at + 0], nullif(fields[at + 1], ''), fields[at + 2]::bigint, fields[at + 3]::bigint,
      fields[at + 4]::bigint, fields[at + 5], nullif(fields[at + 6], ''),
      now() + fields[at + 7]::bigint * interval '1 ms'
    from generate_series(1, cardinality(fields), 8) at on conflict do nothing;
  end if;
  if kept is not null then
    fields := string_to_array(kept, E'\x01,');
    for at in 1 .. cardinality(fields) by 2 loop
      update outbox set is_dead_letter = true,
        message = case fields[at + 1] when 'refused' then left(message, -1) || ',"isRefused":true}' else message end
      where id = fields[at];
    end loop;
  end if;
  -- Discard before inserting this commit's new messages, which the receiver's owner has not seen and must keep.
  if discarded is not null then
    fields := string_to_array(discarded, E'\x01,');
    for at in 1 .. cardinality(fields) by 2 loop
      delete from outbox where receiver = fields[at] and is_dead_letter;
      if fields[at + 1] = 'all' then delete from outbox where receiver = fields[at]; end if;
    end loop;
  end if;
  if sent is not null then
    fields := string_to_array(sent, E'\x01,');
    insert into outbox (position, id, receiver, partition, index, place, characters, is_dead_letter, message, client_id, sender)
    select batch_position, fields[at + 0], fields[at + 1], fields[at + 2]::smallint, fields[at + 3]::bigint,
      fields[at + 4]::int, fields[at + 5]::int, fields[at + 6]::boolean,
      -- No message is dated later than it was stored. A timer would pass it, and with it all the messages behind it.
      left(fields[at + 7], -1) || ',"sentMs":'
        || least(fields[at + 10]::numeric, floor(extract(epoch from statement_timestamp()) * 1000)::bigint) || '}',
      nullif(fields[at + 8], ''), fields[at + 9]
    from generate_series(1, cardinality(fields), 11) at;
  end if;
  if taken is not null then
    delete from outbox where id = any(string_to_array(taken, E'\x01,'));
  end if;
end $$;

-- Commits the changes with indexes above previous, up to latest. Returns false if the session or a partition was lost.
-- A retry changes no data. It still updates the session row, so it returns only once the first call is durable.
-- changed is the column actors of the table commits, or null to store no row there.
create or replace function commit_changes(
  own text, lease_ms int, previous bigint, latest bigint, touched smallint[], epochs bigint[],
  new_rows text, deleted text, counts text, new_steps text, old_steps text, new_requests text, sent text,
  taken text, kept text, discarded text, old_entries text, new_entries text, appended text, changed int[] default null
) returns boolean language plpgsql $settings as $$
declare
  stored bigint;
begin
  if current_setting('synchronous_commit') = 'off' then perform set_config('synchronous_commit', 'on', true); end if;
  -- Lock the session, so that no other worker can take its partitions during this commit.
  select last_index into stored from sessions
    where session = own and ended_at is null and granted_by = pg_postmaster_start_time() for no key update;
  if stored is distinct from latest then
    if stored is distinct from previous or cardinality(touched) <> (
      select count(*) from unnest(touched, epochs) t (partition, epoch) join partitions p using (partition, epoch)
      where p.session = own) then return false; end if;
    perform write(case when sent is not null then nextval('outbox_position') end, new_rows, deleted, counts, new_steps, old_steps, new_requests, sent, taken, kept, discarded, old_entries, new_entries, appended);
    if changed is not null then insert into commits values (previous, latest, own, changed); end if;
  end if;
  update sessions set last_index = latest, expires_at = clock_timestamp() + lease_ms * interval '1 ms' where session = own;
  return true;
end $$;

-- Rebuilds a long view or long details from a base in long_texts and a delta.
create or replace function long_text(actor text, own_field text, own_base bigint, delta text) returns text language plpgsql stable $settings as $$ begin
  return apply_delta((
    select string_agg(t.part, '' order by t.stop) from long_texts t where t.name = actor and t.field = own_field and t.base = own_base), delta);
end $$;

-- Like long_text, but returns null if the text is corrupt, so that a query for many actors does not fail.
create or replace function intact_text(actor text, own_field text, own_base bigint, delta text) returns text language plpgsql stable as $$ begin
  return $schema.long_text(actor, own_field, own_base, delta);
exception when data_corrupted or data_exception then return null;
end $$;

-- Returns what the owner needs to continue the base of a long text, as a LoadedText of long-texts.ts.
create or replace function describe_text(actor text, own_field text, own_base bigint, delta text) returns json language plpgsql stable $settings as $$ begin
  return json_build_array(own_base,
    (select t.stop from long_texts t where t.name = actor and t.field = own_field and t.base = own_base order by t.stop desc limit 1), delta);
end $$;

-- Loads actors by name, and stops early at a size limit. A missing actor has null columns. has_keys is true if the
-- actor has idempotency records for keys that callers chose. The result lists its columns, because using the table's
-- row type would make a call wait for a lock before lock_timeout applies.
create or replace function load_actors(names text[], most_bytes int default 4000000) returns table (
  name text, has_keys boolean, index bigint, born bigint, first_step bigint, next_step bigint, since_ms bigint,
  due_ms numeric, needs_recovery boolean, summary text, view text, details text, listing text, long_view json, long_details json
) language plpgsql stable $settings set extra_float_digits = 3 as $$
declare
  bytes int := 0;
begin
  for name, has_keys, index, born, first_step, next_step, since_ms, due_ms, needs_recovery, summary, view, details, listing,
    long_view, long_details in
    select n.name,
      coalesce((select starts_with(key, n.name || E'\n') from requests where key > n.name || E'\n' order by key limit 1), false),
      a.index, a.born, a.first_step, a.next_step, a.since_ms, a.due_ms::text::numeric, a.needs_recovery, a.summary,
      case when a.view_base is null then a.view else intact_text(a.name, 'view', a.view_base, a.view) end,
      case when a.details_base is null then a.details else intact_text(a.name, 'details', a.details_base, a.details) end, a.listing,
      case when a.view_base is not null then describe_text(a.name, 'view', a.view_base, a.view) end,
      case when a.details_base is not null then describe_text(a.name, 'details', a.details_base, a.details) end
    from unnest(names) n (name) left join lateral (select * from actor_rows a where a.name = n.name offset 0) a on true
  loop
    return next;
    bytes := bytes + coalesce(octet_length(view) + octet_length(details) + octet_length(listing), 0);
    exit when bytes >= most_bytes;
  end loop;
end $$;

-- Returns the view of a step, or null if the step is trimmed or corrupt.
create or replace function intact_view(actor text, step_index bigint) returns text language plpgsql stable $settings as $$ begin
  return (select case when s.long_base is null then s.view else long_text(s.name, 'view', s.long_base, s.view) end
    from steps s where s.name = actor and s.index = step_index);
exception when data_corrupted then return null;
end $$;

-- Looks up idempotency records, with one row for each request, and stops early at a size limit. outcome is null if there
-- is no record. view is set if it was too large for the record, and the history still has it.
create or replace function load_requests(keys text[], numbers bigint[], most_bytes int default 4000000)
returns table (index bigint, hash bigint, outcome text, view text, is_acknowledged boolean) language plpgsql stable $settings as $$
declare
  bytes int := 0;
begin
  -- An outcome without its view ends with the list of emitted events; see encodeOutcome in rows.ts.
  for index, hash, outcome, view, is_acknowledged in
    select r.index, r.hash, r.outcome, case when right(r.outcome, 1) = ']' then intact_view(r.actor, r.index) end,
      exists(select from requests f where f.key = k.key and f.number = -1 and f.index > k.number offset 0)
    from unnest(keys, numbers) k (key, number)
    left join lateral (select * from (
  select r.key, r.series, r.number, r.index, r.hash, r.expires_at, a.name as actor,
    case when r.actor is not null and a.name is null then case when starts_with(r.outcome, '{') then '{"type":"error","code":14,"text":"the actor has refused this request, and was deleted later","refusal":{"value":null,"accepts":[]}}'
  else '2 []{"value":null,"status":"stopped","context":null,"output":null}' end else r.outcome end as outcome
  from $schema.requests r left join lateral (
    select name from $schema.actor_rows where name = r.actor and born <= r.index offset 0) a on true) v where key = k.key and number = k.number offset 0) r on true
  loop
    return next;
    bytes := bytes + coalesce(octet_length(outcome), 0) + coalesce(octet_length(view), 0);
    exit when bytes >= most_bytes;
  end loop;
end $$;

-- Returns, for each client, the highest request number that has an idempotency record or was acknowledged.
create or replace function highest_numbers(keys text[]) returns table (highest bigint) language plpgsql stable $settings as $$ begin
  return query
    select greatest(0, (select max(number) from requests r where r.key = k.key),
      (select index - 1 from requests r where r.key = k.key and number = -1))
    from unnest(keys) with ordinality k (key, place) order by place;
end $$;

-- Records that a partition's owner has counted these outbox messages, by setting their epoch to the owner's.
create or replace function mark_messages(known text[], known_epochs bigint[]) returns void language plpgsql $settings as $$
declare
  marks jsonb := jsonb_object(known, known_epochs::text[]);
begin
  update outbox o set epoch = (marks ->> o.id)::bigint where o.id = any(known) and o.epoch < (marks ->> o.id)::bigint;
end $$;

-- Returns the outbox messages that the current owner has not counted yet, without their events. Owners mark messages
-- oldest first, so a higher epoch means an older message. Partitions are read in random order, so that none starves.
-- Marks are used because a cursor could skip a transaction that commits late. The result is in the order of sending.
-- If there are more than most, it adds the oldest messages of the urgent receivers and of the latest ones, so that
-- neither a timer nor another sender waits until a broadcast has been counted.
create or replace function find_messages(
  held smallint[], epochs bigint[], known text[], known_epochs bigint[], urgent text[], most int
) returns table (id text, receiver text, sender text, characters int, is_dead_letter boolean) language plpgsql $settings as $$ begin
  perform mark_messages(known, known_epochs);
  return query
    with oldest as (
      select o.* from (select * from unnest(held, epochs) h (partition, epoch) order by random()) h, lateral (
        select o.id, o.receiver, o.sender, o.characters, o.is_dead_letter, o.position, o.index, o.place from outbox o
        where o.partition = h.partition and o.epoch < h.epoch
        order by o.epoch desc, o.position, o.index, o.place limit most) o
      limit most),
    receivers (name) as (
      select unnest(urgent) collate "C"
      union (select o.receiver from outbox o where o.position > 0 order by o.position desc limit most / 8)),
    added as (
      select o.id, o.receiver, o.sender, o.characters, o.is_dead_letter, o.position, o.index, o.place from receivers r, lateral (
        select * from (
          select * from outbox o where o.receiver = r.name and o.is_dead_letter
          union all (
            select * from outbox o where o.receiver = r.name and not o.is_dead_letter
            order by o.position, o.index, o.place limit 8)) o
        where o.epoch < epochs[array_position(held, o.partition)] order by o.position, o.index, o.place limit 8) o
      where (select count(*) from oldest) = most and o.id not in (select f.id from oldest f))
    select o.id, o.receiver, o.sender, o.characters, o.is_dead_letter
    from (select * from oldest union all select * from added) o order by o.position, o.index, o.place;
end $$;

-- Returns a receiver's oldest messages after after_id, limited by count (most) and by total size (most_characters). If
-- own_epoch is given, only messages marked with that epoch are returned.
create or replace function oldest_messages(
  name text, dead_letters boolean, after_id text, own_epoch bigint, most int, most_characters int
) returns setof text language plpgsql stable $settings as $$
declare
  previous record;
  found_one record;
  total int := 0;
begin
  select o.position, o.index, o.place into previous from outbox o where o.id = after_id;
  for found_one in
    select o.message, o.characters from outbox o
    where o.receiver = name and o.is_dead_letter = dead_letters and o.epoch + 0 = coalesce(own_epoch, o.epoch)
      and (o.position, o.index, o.place) > (coalesce(previous.position, -1), coalesce(previous.index, 0), coalesce(previous.place, 0))
    order by o.position, o.index, o.place limit most
  loop
    return next found_one.message;
    total := total + found_one.characters;
    exit when total >= most_characters;
  end loop;
end $$;

-- Reads the messages of several receivers, as one JSON array each. Stops early at a size limit.
create or replace function read_messages(
  known text[], known_epochs bigint[], names text[], dead_letters boolean[], after_ids text[], epochs bigint[],
  limits int[], lengths int[], most_bytes int default 4000000
) returns table (messages text) language plpgsql $settings as $$
declare
  bytes int := 0;
begin
  perform mark_messages(known, known_epochs);
  for i in 1 .. cardinality(names) loop
    messages := '[' || array_to_string(array(
      select oldest_messages(names[i], dead_letters[i], after_ids[i], epochs[i], limits[i], lengths[i])), ',') || ']';
    return next;
    bytes := bytes + octet_length(messages);
    exit when bytes >= most_bytes;
  end loop;
end $$;

-- Returns the due timers that sort after (after_ms, after_name), plus the first timer that is not due yet.
create or replace function due_timers(held smallint[], after_ms double precision, after_name text, now_ms double precision, most int)
returns table (name text, due_ms numeric) language plpgsql stable $settings set extra_float_digits = 3 as $$ begin
  for name, due_ms in
    select a.name, a.due_ms::text::numeric from actor_rows a
    where a.due_ms is not null and (a.due_ms, a.name) > (after_ms, after_name) and a.partition + 0 = any(held)
    order by a.due_ms, a.name limit most + 1
  loop
    return next;
    exit when due_ms > now_ms;
  end loop;
end $$;

-- Deletes the bases of an actor that began up to an index, and that neither its row nor a step needs. A concurrent commit
-- uses only the bases that the row has already, or later ones.
create or replace function delete_bases(actor text, most_index bigint) returns void language plpgsql $settings as $$ begin
  if not exists(select from long_texts where name = actor) then return; end if;
  delete from long_texts where name = actor and field = 'details'
    and base < least(most_index + 1, (select details_base from actor_rows where name = actor));
  delete from long_texts where name = actor and field = 'view'
    and base < least(most_index + 1, (select view_base from actor_rows where name = actor),
      (select long_base from steps where name = actor and long_base is not null order by index limit 1));
end $$;

-- Deletes the commits of ended sessions, and those before a session's latest 10000 changes. Returns true if more remain.
create or replace function sweep_commits(most int) returns boolean language plpgsql $settings as $$
declare
  writer text := '';
  bound bigint;
  deleted int;
begin
  loop
    select session into writer from commits where session > writer order by session limit 1;
    if not found then return false; end if;
    bound := coalesce((select last_index - 10000 from sessions where session = writer and ended_at is null), 9e18::bigint);
    delete from commits where ctid = any(array(
      select ctid from commits where session = writer and latest <= bound order by latest limit most));
    get diagnostics deleted = row_count;
    most := most - deleted;
    if most = 0 then return true; end if;
  end loop;
end $$;

-- Garbage-collects a batch of old idempotency records, history steps, commits and sessions. Returns true if more remain.
-- All transactions that called send before settled_ms have ended, so only records that expired before then are deleted.
create or replace function sweep(floor_keys text[], floor_series text[], floors bigint[], settled_ms bigint, most int)
returns boolean language plpgsql $settings as $$
declare
  old garbage;
  swept int := 0;
  erased int := 0;
  changed int;
  expired tid[];
  cancelled tid[];
begin
  insert into requests select -1, f.floor, 0, now() + interval '1 hour', f.key, f.series, ''
    from unnest(floor_keys, floor_series, floors) f (key, series, floor)
    order by f.key on conflict (key, number) do update set index = greatest(requests.index, excluded.index), expires_at = excluded.expires_at;
  for place in 1 .. cardinality(floor_keys) loop
    delete from requests where key = floor_keys[place] and number between 0 and floors[place] - 1;
  end loop;
  expired := array(
    select ctid from requests where expires_at < least(now(), to_timestamp(settled_ms / 1000.0))
    order by expires_at limit most for update skip locked);
  -- A key lasts while a duplicate of its event is in the outbox. The update changes the ctid, so the row is not deleted.
  update requests r set expires_at = now() + interval '1 minute'
    where ctid = any(expired) and exists(select from outbox where client_id = coalesce(r.series, r.key) offset 0);
  delete from requests where ctid = any(expired);
  -- Only one worker at a time runs the rest, so that two cannot deadlock.
  if not pg_try_advisory_xact_lock('garbage'::regclass::oid::bigint) then return cardinality(expired) = most; end if;
  for old in delete from garbage where ctid = any(array(select ctid from garbage where due < now() order by due limit most)) returning *
  loop
    swept := swept + 1;
    if old.kind = 'outcomes' then
      update requests r set outcome = case when starts_with(r.outcome, '{') then '{"type":"error","code":14,"text":"the actor has refused this request, and was deleted later","refusal":{"value":null,"accepts":[]}}'
  else '2 []{"value":null,"status":"stopped","context":null,"output":null}' end, actor = null where ctid = any(array(
        select ctid from requests where actor = old.name and index <= old.index limit most - erased));
      get diagnostics changed = row_count;
      erased := erased + changed;
      if exists(select from requests where actor = old.name and index <= old.index) then insert into garbage select old.*; end if;
    elsif old.kind = 'steps' then
      delete from steps where name = old.name and index <= old.index and number between 0 and old.first_step - 1;
      perform delete_bases(old.name, old.index);
    elsif old.kind = 'bases' then
      perform delete_bases(old.name, old.index);
    else
      delete from steps where name = old.name and index = old.index;
      update partitions set purged_index = old.index where partition = old.partition and purged_index < old.index;
    end if;
  end loop;
  -- An actor may be counted into a state in one shard, and out of it in another. So delete rows whose counts add up to
  -- 0. Lock them first, and delete them in a second statement, which sees the locked versions.
  cancelled := array(
    select ctid from (
      select ctid, count, sum(count) over (partition by type, summary) total from (
        select s.* from (
          select type, summary, sum(count) total from summaries group by type, summary having sum(count) = 0 or bool_or(count = 0)) g,
        lateral (
          select ctid, * from summaries where type = g.type and summary = g.summary and 0 in (count, g.total)
          for update skip locked) s) locked) summed
    where 0 in (count, total));
  delete from summaries where ctid = any(cancelled);
  delete from sessions where ended_at < now() - interval '7 days' and last_index < highest_index();
  return sweep_commits(most) or most in (cardinality(expired), swept, erased);
end $$;

-- Rebuilds a text from its base and a delta. The delta is 8 hex digits of the result's SHA-256, followed by a
-- JSON array of literal strings and byte ranges of the base.
create or replace function apply_delta(base text, delta text) returns text language plpgsql stable as $$
declare
  source bytea := convert_to(base, 'UTF8');
  built bytea;
begin
  select string_agg(case json_typeof(piece) when 'string' then convert_to(piece #>> '{}', 'UTF8')
      else substr(source, (piece ->> 0)::int + 1, (piece ->> 1)::int - (piece ->> 0)::int) end, '' order by place)
    into built from json_array_elements(substr(delta, 9)::json) with ordinality p (piece, place);
  if left(encode(sha256(built), 'hex'), 8) is distinct from left(delta, 8) then
    raise 'a stored state is damaged: its rebuilt text has a wrong checksum' using errcode = 'XX001';
  end if;
  return convert_from(built, 'UTF8');
end $$;

-- Raises an error unless this server granted the session's lease and no restore is in progress. Every read calls it in
-- the same statement, because after a failover a worker's connections may lead to different servers.
create or replace function is_serving(own text) returns boolean language plpgsql stable $settings as $$ begin
  if pg_is_in_recovery() then raise 'it is a standby' using errcode = '25006'; end if;
  if (select restore_time from store where is_one) is not null then raise 'it is restoring a backup' using errcode = '55000'; end if;
  perform from sessions where session = own and lease is not null and granted_by = pg_postmaster_start_time();
  if not found then raise 'this worker has no lease on that server' using errcode = '55000'; end if;
  return true;
end $$;

-- Returns, for each actor, a commit index from which to start a stream. All committed steps of the actor are at or
-- below that index, and all future steps will be above it.
create or replace function positions(names text[], homes smallint[]) returns table (place bigint, "position" bigint) language plpgsql stable $settings as $$ begin
  return query
    select n.place, greatest((select floor from store where is_one), p.purged_index,
      (select last_index from sessions s where s.session = p.session),
      (select index from actor_rows a where a.name = n.name), (select max(index) from steps s where s.name = n.name))
    from unnest(names, homes) with ordinality n (name, partition, place) join partitions p using (partition);
end $$;

-- Reads actors for clients. dead_letters counts an actor's dead letters, and oldest lists the oldest ones as JSON.
create or replace function read_actors(names text[], homes smallint[], most int, most_characters int) returns table (
  "position" bigint, index bigint, since_ms bigint, view text, details text, listing text, dead_letters bigint, oldest text
) language plpgsql stable $settings as $$
declare
  bytes int := 0;
  own text;
begin
  for own, "position", index, since_ms, view, details, listing, dead_letters in
    select names[p.place], p.position, a.index, a.since_ms,
      case when a.view_base is null then a.view else intact_text(a.name, 'view', a.view_base, a.view) end,
      case when a.details_base is null then a.details else intact_text(a.name, 'details', a.details_base, a.details) end, a.listing,
      (select count(*) from outbox o where o.receiver = names[p.place] and o.is_dead_letter)
    from positions(names, homes) p
    left join lateral (select * from actor_rows where name = names[p.place] offset 0) a on true order by p.place
  loop
    oldest := '[]';
    if dead_letters > 0 then
      oldest := '[' || array_to_string(array(select oldest_messages(own, true, null, null, most, most_characters)), ',') || ']';
    end if;
    return next;
    bytes := bytes + coalesce(octet_length(view) + octet_length(details) + octet_length(listing), 0) + octet_length(oldest);
    exit when bytes >= 4000000;
  end loop;
end $$;

-- For each stream: whether all steps after its index still exist (is_complete), and whether there is no newer step
-- (is_current).
create or replace function check_streams(names text[], homes smallint[], cursors bigint[])
returns table ("position" bigint, is_complete boolean, is_current boolean) language plpgsql stable $settings as $$ begin
  return query
    select p.position,
      w.cursor between (select floor from store where is_one) and (select highest_index())
      and not w.cursor <@ any((select skipped from store where is_one)::int8range[]) and w.cursor >= coalesce(
        nullif(coalesce(later.before, (select index from actor_rows a where a.name = w.name)), 0),
        (select purged_index from partitions where partition = w.partition)),
      later.before is null
    from unnest(names, homes, cursors) with ordinality w (name, partition, cursor, place)
    join positions(names, homes) p using (place)
    left join lateral (select before from steps s where s.name = w.name and s.index > w.cursor order by s.index limit 1) later on true
    order by w.place;
end $$;

-- Returns the hashes of the actors that sessions other than own have changed since an earlier call returned the mark
-- known. changed is null if any actor may have changed: a session has begun or ended, a commit is not in the table
-- commits, or there were more than most changes.
-- Only the commits of one session become visible in the order of their indexes, so a mark has an index for each session.
create or replace function changed_actors(own text, known jsonb, most int)
returns table (mark text, changed json) language plpgsql stable $settings as $$
declare
  present jsonb;
  hashes jsonb;
  live record;
  since bigint;
  covered bigint;
  found_hashes jsonb;
begin
  -- The ended sessions reveal one that has begun and ended between two calls.
  select jsonb_build_object('ended', concat_ws(' ', (select server || ' ' || floor from store where is_one), count(*), sum(last_index)))
    into present from sessions where ended_at is not null;
  if present -> 'ended' = known -> 'ended' then hashes := '[]'; end if;
  for live in select session, last_index from sessions where ended_at is null and session <> own loop
    present := present || jsonb_build_object(live.session, live.last_index);
    since := known ->> live.session;
    continue when hashes is null or since = live.last_index;
    most := greatest(-1, most - abs(live.last_index - since));
    if since is null or most < 0 then
      hashes := null;
      continue;
    end if;
    select sum(c.latest - c.previous) filter (where a.place = 1), jsonb_agg(a.hash) into covered, found_hashes
      from commits c, unnest(c.actors) with ordinality a (hash, place) where c.session = live.session and c.latest > since;
    hashes := case when covered = live.last_index - since then hashes || found_hashes end;
  end loop;
  mark := present;
  changed := hashes;
  return next;
end $$;

-- Returns the next steps of each stream, up to 100 steps or about 1 MB each. If the database has lost commits since a
-- stream began, the column before shows a gap, which ends that stream. A stream that needs only states gets an empty
-- view for each step that keeps the state.
create or replace function next_steps(names text[], cursors bigint[], only_states boolean[] default '{}')
returns table (place bigint, index bigint, before bigint, view text, emitted text) language plpgsql stable $settings as $$
declare
  bytes int := 0;
begin
  for place, index, before, view, emitted in
    select w.place, s.index, greatest(s.before, (select floor from store where is_one)),
      case
        when w.is_brief and s.keeps_state then ''
        when s.long_base is null then s.view
        else long_text(s.name, 'view', s.long_base, s.view)
      end, s.emitted
    from unnest(names, cursors, only_states) with ordinality w (name, cursor, is_brief, place) cross join lateral (
      select s.*, sum(octet_length(s.emitted) +
        case when w.is_brief and s.keeps_state then 0 else coalesce(s.length, octet_length(s.view)) end) over (
        order by s.index rows between unbounded preceding and 1 preceding) earlier
      from steps s where s.name = w.name and s.index > w.cursor order by s.index limit 100) s
    where coalesce(s.earlier, 0) < 1000000 order by w.place, s.index
  loop
    return next;
    bytes := bytes + octet_length(view) + octet_length(emitted);
    exit when bytes >= 4000000;
  end loop;
end $$;

-- Converts text to jsonb. U+0000 and lone surrogates, which jsonb rejects, become U+FFFD. Other errors give null.
create or replace function as_jsonb(given text) returns jsonb language plpgsql immutable strict as $$ begin
  return given::jsonb;
exception when data_exception or program_limit_exceeded then
  begin
    return regexp_replace(replace(given, E'\\\\', E'\\u005c'), E'\\\\u(0000|d[89a-f]..)', '�', 'g')::jsonb;
  exception when data_exception or program_limit_exceeded then return null;
  end;
end $$;

-- Converts the view of an actor to the JSON that clients see. The parts between two tabs are marks; see tagged-json.ts.
create or replace function as_snapshot(view text) returns jsonb language plpgsql immutable strict as $$ begin
  return $schema.as_jsonb(case when strpos(view, E'\t') = 0 then view else regexp_replace(view, E'\t[^\t]*\t', '', 'g') end);
end $$;

-- The views read long_texts themselves. Within a function, that would need a privilege of their readers.
create or replace view actors as
  select replace(replace(split_part(name, '/', 1), '%2F', '/'), '%25', '%') as type,
    substr(name, strpos(name, '/') + 1) as id,
    snapshot -> 'value' as state, snapshot ->> 'status' as status, snapshot -> 'context' as context,
    snapshot -> 'output' as output,
    nullif(as_jsonb(listing) ->> 2, '') as version,
    as_jsonb(listing) -> 5 as fields,
    to_timestamp(nullif(since_ms, 0) / 1000.0) as since,
    to_timestamp(case when due_ms < 9e15 then due_ms / 1000 when due_ms is not null then 'infinity' end) as next_timer,
    index
  from actor_rows a, as_snapshot(case when a.view_base is null then a.view else $schema.apply_delta(
    (select string_agg(t.part, '' order by t.stop) from long_texts t where t.name = a.name and t.field = 'view' and t.base = a.view_base),
    a.view) end) snapshot;

create or replace view history as
  select replace(replace(split_part(name, '/', 1), '%2F', '/'), '%25', '%') as type,
    substr(name, strpos(name, '/') + 1) as id,
    s.index, to_timestamp((step ->> 'time')::numeric / 1000) as time, step ->> 'cause' as cause, step -> 'event' as event,
    snapshot -> 'value' as state, snapshot ->> 'status' as status, snapshot -> 'context' as context,
    coalesce(step -> 'earlierEvents', '[]') as earlier_events
  from steps s join actor_rows a using (name), as_snapshot(case when s.long_base is null then s.view else $schema.apply_delta(
    (select string_agg(t.part, '' order by t.stop) from long_texts t where t.name = s.name and t.field = 'view' and t.base = s.long_base),
    s.view) end) snapshot, as_jsonb(s.cause) step
  where s.index >= a.born and s.number >= a.first_step;

create or replace view waiting_events as
  select sent ->> 'to' as receiver, row_number() over (partition by sent ->> 'to' order by position, index, place) as place,
    sent ->> 'from' as sender, as_jsonb(sent ->> 'event') as event, is_dead_letter
  from outbox, as_jsonb(message) sent;

-- Returns the UTF-16 code units of a text.
create or replace function code_units(given text) returns int[] language plpgsql immutable strict as $$
declare
  bytes constant bytea := convert_to(given, 'UTF8');
  units int[] := '{}';
  place int := 0;
  width int;
  code int;
begin
  while place < length(bytes) loop
    code := get_byte(bytes, place);
    width := case when code < 128 then 1 when code < 224 then 2 when code < 240 then 3 else 4 end;
    if width > 1 then code := code & (127 >> width); end if;
    for later in 1 .. width - 1 loop
      code := (code << 6) | (get_byte(bytes, place + later) & 63);
    end loop;
    place := place + width;
    if code > 65535 then
      units := units || (55296 + ((code - 65536) >> 10));
      code := 56320 + (code & 1023);
    end if;
    units := units || code;
  end loop;
  return units;
end $$;

-- Must match partitionOf in rows.ts: FNV-1a over the name's UTF-16 code units, then the MurmurHash3 finalizer.
create or replace function partition_of(name text) returns smallint language plpgsql immutable strict as $$
declare
  word constant bigint := 4294967296;
  hash bigint := 2166136261;
  unit int;
begin
  foreach unit in array $schema.code_units(name) loop
    hash := (hash # unit) * 16777619 % word;
  end loop;
  hash := (hash # (hash >> 16))::numeric * 2246822507 % word;
  hash := (hash # (hash >> 13))::numeric * 3266489909 % word;
  return (hash # (hash >> 16)) & 255;
end $$;

-- Must match escapeKey in src/client/wire/idempotency.ts, which escapes UTF-16 code units.
create or replace function escape_key(key text) returns text language plpgsql immutable strict as $$ begin
  if key !~ '[^ -~]|^ | $' then return key; end if;
  return (
    select string_agg(case when unit between 33 and 126 or (unit = 32 and place not in (1, cardinality(units))) then chr(unit)
      else '%' || lpad(to_hex(unit), 4, '0') end, '' order by place)
    from $schema.code_units(key) units, unnest(units) with ordinality u (unit, place));
end $$;

-- Reports whether the session's role was granted send. A restore without privileges opens every function to PUBLIC,
-- until a worker joins and revokes that again.
create or replace function may_send() returns boolean language plpgsql stable set search_path = $schema, pg_temp as $$ begin
  if not has_function_privilege('public', 'send'::regproc, 'execute') then return true; end if;
  return exists(
    select from pg_proc p, aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) a
    where p.oid = 'send'::regproc and a.grantee <> 0
      and pg_has_role(coalesce(nullif(current_setting('role'), 'none'), session_user), a.grantee, 'usage'));
end $$;

-- Up to format 24, send had no input. There must be only one function of that name, because grants name no signature.
do $$ begin
  if to_regprocedure('send(text, text, jsonb, text)') is not null then
    alter function send(text, text, jsonb, text) rename to send_without_input;
  end if;
end $$;

-- Adds an event to the outbox, inside the caller's transaction, and returns the id of the message. It locks no row, so
-- it never blocks or waits for a worker. The worker that owns the receiver validates and deduplicates the event later.
create or replace function send(type text, id text, event jsonb, idempotency_key text default null, input jsonb default null) returns text
language plpgsql security definer set search_path = $schema, pg_temp as $$
declare
  name constant text := replace(replace(type, '%', '%25'), '/', '%2F') || '/' || id;
  message_id constant text := gen_random_uuid();
  receiver constant text := replace(name, E'\x01', E'\x01' || '1');
  body constant text := event;
  input_text constant text := input;
  sent_micros constant bigint := extract(epoch from clock_timestamp()) * 1000000;
  problem constant text := case
    when coalesce(octet_length(type), 0) not between 1 and 511 then 'type must have 1 to 511 bytes'
    when coalesce(octet_length(id), 0) not between 1 and 1024 then 'id must have 1 to 1024 bytes'
    when id in ('.', '..') then 'clients remove this id from addresses; choose another one'
    when length(idempotency_key) not between 1 and 255 then 'idempotency_key must be null, or have 1 to 255 characters'
    when length(body) > 1048576 then format('event has %s characters; at most 1048576 are allowed', length(body))
    when length(input_text) > 1048576 then format('input has %s characters; at most 1048576 are allowed', length(input_text))
    when jsonb_typeof(event) = 'string' then 'event is a JSON string; pass the object itself if your driver encodes jsonb'
    when jsonb_typeof(event -> 'type') is distinct from 'string' or event ->> 'type' = ''
      then 'event must be an object with a type, such as {"type": "PAID"}'
    when starts_with(event ->> 'type', 'xstate.') and event ->> 'type' <> 'xstate.route'
      then format('%s is an event that only XState may send', left(event ->> 'type', 60)) end;
begin
  if not may_send() then raise 'permission denied for function send' using errcode = 'insufficient_privilege'; end if;
  if problem is not null then
    raise 'cannot send to % %: %', quote_nullable(left(type, 60)), quote_nullable(left(id, 60)), problem
      using errcode = 'invalid_parameter_value';
  end if;
  -- Read the outbox only until a worker has joined this server. The read makes serializable callers conflict.
  insert into outbox (position, index, place, id, receiver, partition, characters, client_id, sender, message) values (
    case when (select server from store) = present_server() then nextval('outbox_position') else realign_position() end,
    0, 0, message_id, receiver, partition_of(name), length(body) + coalesce(length(input_text), 0),
    receiver || E'\n' || escape_key(idempotency_key),
    'sql/' || txid_current(),
    json_strip_nulls(json_build_object('id', message_id, 'from', 'sql/' || session_user, 'to', name, 'event', body, 'input', input_text,
      'sentMs', sent_micros / 1000, 'sentMicros', sent_micros % 1000, 'isExternal', true, 'idempotencyKey', idempotency_key)));
  return message_id;
end $$;
revoke execute on function send from public;

-- The grants of the function without an input move to its successor. It stays if a user's view or function refers to it.
do $$
declare
  old constant regprocedure := to_regprocedure('send_without_input(text, text, jsonb, text)');
  given record;
begin
  if old is null then return; end if;
  for given in select a.* from pg_proc p, aclexplode(p.proacl) a where p.oid = old and a.grantee not in (0, p.proowner) loop
    execute format('grant execute on function send to %s %s', given.grantee::regrole,
      case when given.is_grantable then 'with grant option' end);
  end loop;
  begin
    drop function send_without_input;
  exception when dependent_objects_still_exist then alter function send_without_input rename to send_24;
  end;
end $$;
