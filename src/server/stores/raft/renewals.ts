import type { StoreResponse } from '../../actors/actor-service.ts';
import type { KeepAliveOperation, RenewLeasesOperation } from '../../wire/operations.ts';

type Done = (response: StoreResponse) => void;

/**
 * Renews leases for a client, and responds as to a `renew_leases`. It first asks the leader to renew them in its memory,
 * and sends only those through the log for which the leader requires that.
 */
export function renewLeases(
  ids: readonly string[],
  submit: (op: KeepAliveOperation | RenewLeasesOperation, done: Done) => void,
  done: Done,
): void {
  submit({ type: 'keep_alive', ids }, (kept) => {
    if (kept.outcome.type !== 'keep_alive_ok') return done(kept);
    const keptTtlsMs = kept.outcome.ttlsMs;
    const respond = (index: number | null, loggedTtlsMs: readonly number[]) => {
      const logged = loggedTtlsMs.values();
      const ttlsMs = keptTtlsMs.map((ttlMs) => ttlMs ?? logged.next().value ?? 0);
      done({ outcome: { type: 'renew_leases_ok', ttlsMs }, index });
    };
    const remainingIds = ids.filter((_, position) => keptTtlsMs[position] === null);
    if (remainingIds.length === 0) return respond(kept.index, []);
    submit({ type: 'renew_leases', ids: remainingIds }, (response) => {
      if (response.outcome.type === 'renew_leases_ok') respond(response.index, response.outcome.ttlsMs);
      else done(response);
    });
  });
}
