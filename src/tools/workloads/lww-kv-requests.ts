import type { Mode } from '../../../machines/conflict-store/operations.ts';
import type { ReplyBody } from './replies.ts';
import type { Exchange, OptionalRequest } from './workload.ts';

/** The requests of `lww-kv` that its load does not send: `kv_merge` in the mode lww, and `set_mode` in the mode vv. */
export const OPTIONAL_REQUESTS: { readonly [mode in Mode]: OptionalRequest } = {
  lww: { types: ['kv_merge', 'write', 'kv_read'], play: playMerges },
  vv: { types: ['set_mode', 'vv_write', 'vv_read'], play: playConflict },
};

/** The load writes only positive numbers, and to keys such as `k0`. */
const [WRITTEN, OLDER, NEWER] = [-1, -2, -3];

function* playMerges(): Generator<Exchange, void, ReplyBody> {
  const merge = (entries: object, updated: number, reason: string): Exchange => ({
    request: { type: 'kv_merge', entries },
    expected: {
      holds: (reply) => reply.updated === updated,
      text: `"updated" must be ${updated}: ${reason}`,
    },
  });
  const read = (key: string, value: number): Exchange => ({
    request: { type: 'kv_read', key },
    expected: {
      holds: (reply) => reply.value === value,
      text: `"kv_merge" has given it the value ${value}, with the highest timestamp`,
    },
    isRepeatable: true,
  });
  const { ts } = yield { request: { type: 'write', key: 'merged', value: WRITTEN } };
  const older = { value: OLDER, ts: Number(ts) + 1 };
  yield merge({ merged: { value: NEWER, ts: Number(ts) + 2 } }, 1, 'the entry is newer than the stored one');
  yield read('merged', NEWER);
  yield merge({ merged: older }, 0, 'the entry is older than the stored one');
  yield merge({ merged: older, first: older, second: older }, 2, 'two keys are new, and one entry is older');
  yield read('merged', NEWER);
  yield read('second', OLDER);
}

function* playConflict(): Generator<Exchange, void, ReplyBody> {
  const key = 'conflicting';
  const has = ({ values = [] }: ReplyBody, value: number) =>
    (values as { value: unknown }[]).some((one) => one.value === value);
  yield { request: { type: 'set_mode', mode: 'vv' } };
  yield { client: 1, request: { type: 'vv_write', key, value: OLDER, context: {} } };
  yield { client: 2, request: { type: 'vv_write', key, value: NEWER, context: {} } };
  yield {
    request: { type: 'vv_read', key },
    expected: {
      holds: (reply) => has(reply, OLDER) && has(reply, NEWER),
      text: `after "set_mode", it must keep the concurrent writes of ${OLDER} and ${NEWER}`,
    },
    isRepeatable: true,
  };
}
