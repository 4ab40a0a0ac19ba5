import { unlessCorrupt } from '../../../core/replica/raft/index.ts';
import type { StartLog } from '../../actors/owner/rates.ts';
import type { ActorChange } from '../../wire/actor-changes.ts';
import type { IdempotencyRecords } from './state/idempotency.ts';

const OUTCOME = { type: 'step_attempt', kind: 'begun' } as const;

/**
 * Keeps the starts of rates as idempotency records, because those expire by themselves and outlive their actor. A rate
 * is a client, whose request numbers are the ends of intervals, and each record has its count in place of a hash. The
 * name of a shared counter is a client too, whose request numbers are the ids of its counters.
 */
export function createStartLog(
  records: IdempotencyRecords,
  propose: (change: ActorChange) => void,
  wallMs: () => number,
): StartLog {
  // The name of a real client cannot contain a newline.
  const clientIdOf = (id: string) => `\nrate ${id}`;
  const nameIdOf = (counterName: string) => `\nlimit ${JSON.stringify(counterName)}`;
  const list = (clientId: string) => unlessCorrupt(() => records.listHashes(clientId)) ?? [];
  return {
    listCounters: (counterName) => list(nameIdOf(counterName)).map(([number]) => `#${number}`),
    addCounter({ id, names }, name, retentionMs) {
      for (const counterName of names) {
        const idempotencyKey = {
          clientId: nameIdOf(counterName),
          number: Number(id.slice(1)),
          ackedBelow: 0,
        };
        propose({
          name,
          timeMs: wallMs(),
          request: { idempotencyKey, hash: 0, outcome: OUTCOME, retentionMs },
        });
      }
    },
    read: (id) =>
      list(clientIdOf(id))
        .map(([endMs, count]) => ({ endMs, count }))
        .sort((a, b) => a.endMs - b.endMs),
    write(id, name, { endMs, count }, retentionMs) {
      const timeMs = wallMs();
      const ackedBelow = Math.max(0, Math.floor(timeMs - retentionMs));
      const idempotencyKey = { clientId: clientIdOf(id), number: endMs, ackedBelow };
      propose({ name, timeMs, request: { idempotencyKey, hash: count, outcome: OUTCOME, retentionMs } });
    },
  };
}
