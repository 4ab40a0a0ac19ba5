import type { ActorTypes } from '../../actors/model/actor-types.ts';
import { nameOf } from '../../actors/model/record.ts';
import { toText } from './rows.ts';
import type { Session } from './session.ts';

const MAX_ROWS = 2000;
const PAUSE_MS = { retry: 10_000, busy: 20 } as const;
/** Later than the expiry of any record, in Unix microseconds. */
const LATEST_MICROS = Number.MAX_SAFE_INTEGER;

/**
 * Walks the records that outlast the shortest retention, the latest expiry first. It returns the expiry before which the
 * walk continues. Numbered keys and counts of attempts have a retention of their own.
 */
const SHORTEN = `
  with limits as (
    select prefix, now() + ms * interval '1 ms' as expires_at from unnest($1::text[], $2::bigint[]) t (prefix, ms)),
  part as (
    select key, number, series, expires_at from $schema.requests
    where expires_at > (select min(expires_at) from limits) and expires_at < 'epoch'::timestamptz + $3::bigint * interval '1 us'
    order by expires_at desc fetch first ${MAX_ROWS} rows with ties),
  found as (
    select r.key, l.expires_at from part p join limits l on starts_with(coalesce(p.series, p.key), l.prefix),
      lateral (select key from $schema.requests where key = p.key and number = 0
        and not starts_with(outcome, '{"type":"step_attempt"') for update skip locked) r
    where p.number = 0 and p.expires_at > l.expires_at),
  shortened as (
    update $schema.requests r set expires_at = f.expires_at from found f
    where r.key = any(array(select key from found)) and r.key = f.key and r.number = 0)
  select (extract(epoch from min(expires_at)) * 1000000)::bigint as next from part`;

/**
 * Applies each type's `meta.idempotencyRetention` to the keys that were stored under a longer one. A record does not say
 * when it was written, so the retention counts from now.
 */
export function shortenRetentions(session: Session, types: ActorTypes): void {
  const prefixes = types.names.map((type) => toText(nameOf(type, '')));
  const retentionsMs = types.names.map((type) => types.get(type)!.idempotencyRetentionMs);
  const continueAfter = (delayMs: number, before: number) =>
    session.timers.set('shorten', delayMs, () => session.run(() => shorten(before)));

  async function shorten(before: number): Promise<void> {
    const values = [prefixes, retentionsMs, before];
    const [part] =
      (await session.attempt(() => session.database.read<{ next: number | null }>(SHORTEN, values))) ?? [];
    if (part === undefined) continueAfter(PAUSE_MS.retry, before);
    else if (part.next !== null) continueAfter(PAUSE_MS.busy, part.next);
  }

  continueAfter(PAUSE_MS.busy, LATEST_MICROS);
}
