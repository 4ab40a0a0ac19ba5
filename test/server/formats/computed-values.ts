import { createMachine } from 'xstate';
import { toJson } from '../../../machines/util/json-text.ts';
import { DigestTrie, hashItem } from '../../../src/core/replica/gossip/digest-trie.ts';
import { hashState } from '../../../src/core/replica/raft/state-hash.ts';
import { StateItems } from '../../../src/core/replica/raft/state-items.ts';
import { runToEnd } from '../../../src/core/util/sliced.ts';
import { outlineOf } from '../../../src/core/xstate/outline.ts';
import { describeState } from '../../../src/server/actors/model/declarations.ts';
import { Codec } from '../../../src/server/actors/model/values.ts';
import { DerivedKeys } from '../../../src/server/actors/step/keys.ts';
import { encodeClientId } from '../../../src/server/stores/postgres/rows.ts';
import { KeyStore } from '../../../src/server/stores/raft/keys/key-store.ts';
import { ActorTables } from '../../../src/server/stores/raft/state/actor-tables.ts';
import { HASHED_PREFIXES } from '../../../src/server/stores/raft/state/served-state.ts';
import type { ActorRow } from '../../../src/server/wire/actor-changes.ts';

const ODD_TEXT = 'ä\0\x01/😀\ud800';

/**
 * Lists keys, hashes and encodings that all releases of one format must compute alike. A change to them keeps every
 * type and shape, and the fixtures are too small to show it.
 */
export function listComputedValues(): string[] {
  const trie = new DigestTrie();
  for (const id of ['a', 'b', ODD_TEXT]) trie.set(id, hashItem(id, `value of ${id}`));
  const machine = createMachine({
    id: 'm',
    after: { 5: { actions: 'note' } },
    invoke: { src: 'call', input: { n: 1 } },
  });
  const rich = [
    undefined,
    Number.NaN,
    1n,
    new Date(1),
    new Set([1]),
    /a/g,
    new Uint8Array([1]),
    new URL('a:b'),
    new Map([['~', { unset: undefined, '~': -0 }]]),
    new Array(2).fill(Object.create(null)),
    Object.assign(new Error('no'), { stack: 'here' }),
  ];
  const items = createActorItems();
  const values = {
    'derived key': [new DerivedKeys(['t/a', 'timer', 'k']).create(['child', ODD_TEXT])],
    'client id': [ODD_TEXT, 'k'.repeat(200), 'k'.repeat(201)].map((id) => encodeClientId(id).key),
    digests: [trie.digests('')],
    declaration: describeState(outlineOf(machine).root),
    value: rich.map((value) => new Codec().encode([value], String)),
    item: [...items.scan('')],
    'state hash': [items, createKeyItems()].map((state) =>
      runToEnd(hashState(state.freeze(), HASHED_PREFIXES)),
    ),
  };
  return Object.entries(values).flatMap(([kind, list]) =>
    list.map((one) => `${kind}: ${JSON.stringify(one)}`),
  );
}

/** Returns the items of an actor whose history fills a block, and of deleted actors. */
function createActorItems(): StateItems {
  const items = new StateItems();
  const tables = new ActorTables(items);
  const row: ActorRow = {
    view: toJson({ value: 'a' }),
    details: '',
    dueMs: 5,
    needsRecovery: true,
    summary: { value: '"a"', status: 'active', version: '1', stamp: '', isRetrying: false },
    fields: {},
  };
  const change = { timeMs: 3, row, emitted: '[]', step: { cause: '{}', limit: 9 } } as const;
  let revision = 100;
  for (let step = 0; step < 11; step += 1)
    runToEnd(tables.apply({ ...change, name: `t/${ODD_TEXT}` }, ++revision));
  for (const name of ['t/first', 't/second', 't/third']) {
    runToEnd(tables.apply({ ...change, name }, ++revision));
    runToEnd(tables.apply({ name, timeMs: 4, row: null }, ++revision));
  }
  return items;
}

/** Returns the items of a lease, with a short and a long value. */
function createKeyItems(): StateItems {
  const items = new StateItems();
  const keys = new KeyStore(items, 0);
  runToEnd(keys.apply({ type: 'lease', action: 'grant', id: '1', ttlMs: 5000 }, 1));
  runToEnd(keys.apply({ type: 'write', key: 'ä', value: { a: ODD_TEXT }, lease: '1' }, 2));
  runToEnd(keys.apply({ type: 'write', key: 'long', value: 'ä'.repeat(2000) }, 3));
  return items;
}
