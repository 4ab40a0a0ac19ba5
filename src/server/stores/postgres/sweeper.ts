import { encodeClientId } from './rows.ts';
import type { Session } from './session.ts';

const PAUSE_MS = { idle: 1000, busy: 20 } as const;
const MAX_ROWS = 2000;

/** The result of one sweep, with its time and its transaction id. `oldest_xid` is the oldest open transaction. */
type Sweep = {
  readonly has_more: boolean;
  readonly ms: number;
  readonly xid: number;
  readonly oldest_xid: number;
};

const SWEEP = `
  select $schema.sweep($1, $2, $3, $4, $5) as has_more, floor(1000 * extract(epoch from now())) as ms,
    txid_current() as xid, txid_snapshot_xmin(txid_current_snapshot()) as oldest_xid`;

/**
 * Garbage-collects old history steps and idempotency records in batches, until the session ends.
 *
 * An open transaction may have sent a duplicate that no worker can see yet. So a record is deleted only when all
 * transactions that were open at its expiry have ended.
 * @param ackedBelow the request numbers that clients have acknowledged. Each sweep stores them, and empties the map
 */
export function startSweeping(session: Session, ackedBelow: Map<string, number>): void {
  /** All transactions that had written before this time of the database have ended. */
  let settledMs = 0;
  /** The sweep whose time becomes `settledMs` next. */
  let pending: Sweep | undefined;
  const sweepAfter = (delayMs: number) => session.timers.set('sweep', delayMs, () => session.run(sweep));

  async function sweep(): Promise<void> {
    const ids = [...ackedBelow.keys()].map(encodeClientId);
    const floors = [ids.map(({ key }) => key), ids.map(({ series }) => series), [...ackedBelow.values()]];
    ackedBelow.clear();
    const [done] =
      (await session.attempt(() => session.database.read<Sweep>(SWEEP, [...floors, settledMs, MAX_ROWS]))) ??
      [];
    if (done !== undefined && done.oldest_xid > (pending?.xid ?? 0)) {
      settledMs = pending?.ms ?? 0;
      pending = done;
    }
    sweepAfter(done?.has_more ? PAUSE_MS.busy : PAUSE_MS.idle);
  }

  sweepAfter(PAUSE_MS.idle);
}
