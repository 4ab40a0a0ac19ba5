-- Limits that several sources share; see shared-limits.ts. A queue has a row here for each name of its counters, while it
-- has permits or starts. alias is the queue that the name would have alone.
create table aliases (
  -- Whether the name is only a former one.
  is_former boolean not null,
  -- Whether the name shares the concurrency of the queue, and not only its rate.
  shares_concurrency boolean not null,
  queue text collate "C" not null,
  alias text collate "C" not null,
  primary key (queue, alias)
);
create index on aliases (alias) where alias is not null;

-- Whether the attempt of a granted permit may have begun. Workers of format 26 do not say so.
alter table permits add column is_used boolean not null default true;

-- The period for which the starts were counted. The earlier ones count as if they had happened now.
alter table starts add column period_ms double precision;
update starts set period_ms = until_ms - extract(epoch from clock_timestamp()) * 1000;
