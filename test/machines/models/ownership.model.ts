import assert from 'node:assert/strict';
import {
  type Claim,
  type OwnershipEvent,
  ownershipMachine,
} from '../../../machines/server/ownership.machine.ts';
import type { Model, Reference } from '../../../src/tools/paths/index.ts';
import { chartTests } from './subject.ts';

type Machine = typeof ownershipMachine;

const TOTAL = 3;
const claimsOf = (count: number) => Array.from({ length: count }, (_, partition): Claim => [partition, 7]);

/** With one session the share is 3. With two it is 2 for the older, and 1 for the younger. A leaving one has none. */
const RANKS = [
  { sessions: 1, rank: 0, share: 3 },
  { sessions: 2, rank: 0, share: 2 },
  { sessions: 2, rank: 1, share: 1 },
  { sessions: 1, rank: null, share: 0 },
];

function answersTo(state: string, held: readonly Claim[]): readonly OwnershipEvent[] {
  if (state === 'joining') return [{ type: 'joined' }, { type: 'join.failed' }];
  if (state === 'acquiring') return [held, claimsOf(TOTAL)].map((claims) => ({ type: 'acquired', claims }));
  if (state === 'draining') return [{ type: 'drained' }];
  if (state === 'releasing' || state === 'leaving') return [{ type: 'released' }];
  if (state !== 'renewing') return [];
  return RANKS.flatMap(({ sessions, rank }) =>
    [held.slice(0, -1), held, claimsOf(TOTAL)].flatMap((claims) =>
      [0, 1].flatMap((free): OwnershipEvent[] => {
        const owned = claims.map(([partition]) => partition);
        const renewed = { type: 'renewed', total: TOTAL, free, sessions, rank, owned } as const;
        return [renewed, { ...renewed, busy: [1, 2] }];
      }),
    ),
  );
}

const isNotIn = (claims: readonly Claim[]) => (claim: Claim) => claims.every(([one]) => one !== claim[0]);

const stateOf = (value: unknown) =>
  typeof value === 'string' ? value : (value as { member: string }).member;

const model: Model<Machine> = {
  machine: ownershipMachine,
  inputs: [undefined],
  events: ({ value, context }) =>
    value === 'stopped'
      ? []
      : [
          { type: 'tick' },
          { type: 'stop' },
          ...(typeof value === 'string' ? [] : [{ type: 'lost' } as const]),
          ...answersTo(stateOf(value), context.held),
        ],
  serialize: ({ value, context }) => JSON.stringify([value, context]),
};

/** The same as a loop of statements. It releases a partition only after it has drained it, and never forgets a tick. */
const reference: Reference<Machine> = () => {
  let [state, held, surplus, isDue, isStopping] = [
    'joining',
    [] as readonly Claim[],
    [] as readonly Claim[],
    false,
    false,
  ];
  return ({ event, after, effects }) => {
    const said: object[] = [];
    const enter = (next: string, ...all: object[]) => {
      state = next;
      said.push(...all);
    };
    const renew = () => {
      isDue = false;
      enter('renewing', { type: 'renew' });
    };
    const drain = (claims: readonly Claim[]) => {
      surplus = claims;
      enter('draining', { type: 'drain', claims });
    };
    const abandon = (next: string, ...all: object[]) => {
      [held, surplus] = [[], []];
      enter(next, { type: 'abandon' }, ...all);
    };
    const wait = { type: 'wait' };
    if (event.type === 'stop') isStopping = true;
    else if (event.type === 'tick' && state === 'outside') enter('joining', { type: 'join' });
    else if (event.type === 'tick') isDue = true;
    else if (event.type === 'joined') renew();
    else if (event.type === 'join.failed') enter('outside', wait);
    else if (event.type === 'lost') abandon('outside', wait);
    else if (event.type === 'renewed') {
      const { share = 0 } =
        RANKS.find(({ sessions, rank }) => sessions === event.sessions && rank === event.rank) ?? {};
      const idle = held.filter(([partition]) => !event.busy?.includes(partition));
      if (event.owned.length < held.length) abandon('outside', wait);
      else if (event.owned.length > held.length || (event.free > 0 && held.length < share))
        enter('acquiring', { type: 'acquire', share });
      else if (held.length > share && idle.length > 0) drain(idle.slice(share - held.length));
      else enter('serving', wait);
    } else if (event.type === 'acquired') {
      enter('serving', { type: 'adopt', claims: event.claims.filter(isNotIn(held)) }, wait);
      held = event.claims;
    } else if (event.type === 'drained') {
      held = held.filter(isNotIn(surplus));
      const isLast = isStopping && held.length === 0;
      enter(isLast ? 'leaving' : 'releasing', { type: 'release', claims: surplus, isLast });
    } else if (state === 'leaving') abandon('stopped');
    else {
      surplus = [];
      enter('serving', wait);
    }
    if (state === 'outside' && isStopping) state = 'stopped';
    else if (state === 'serving' && isStopping) drain(held);
    else if (state === 'serving' && isDue) renew();
    assert.deepEqual(effects, said);
    assert.equal(stateOf(after.value), state);
    assert.deepEqual(after.context, { held, surplus, isDue, isStopping });
  };
};

export const ownershipTests = chartTests<Machine>({
  machine: ownershipMachine,
  worlds: [{ model, states: 160 }],
  walks: [{ model, seed: 1, count: 40, steps: 30 }],
  reference,
});
