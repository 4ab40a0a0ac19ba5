import { describe, expect, it } from 'vitest';
import { type AnyEventObject, createMachine } from 'xstate';
import { handle, protocol, reply } from '../../../src/core/maelstrom/protocol/index.ts';
import { simulate } from '../../../src/main/simulate.ts';
import { findFailure } from './campaign.ts';

/** The workloads `lww-kv` and `ryw-kv` test all that their problems ask of a user's store. */

const CALM = { nemesis: [], seconds: 0.5 };
const BRIEF = { seeds: 1, nemesis: 'none', timeLimit: 0.5 };

type Version = { value: number; ts: number };

function lww(flaw = '') {
  const wins = (given: Version, stored: Version | undefined) =>
    !stored || flaw === 'any entry wins' || given.ts > stored.ts !== (flaw === 'the older entry wins');
  const merge = handle(({ context: { store }, event, reply }) => {
    if (flaw === 'error 10') return void reply({ type: 'error', code: 10 });
    const newer = Object.entries<Version>(Object(event).entries).filter(([key, given]) =>
      wins(given, store[key]),
    );
    if (flaw !== 'no reply') reply({ type: 'kv_merge_ok', updated: newer.length });
    return flaw === 'nothing is stored' ? {} : { store: { ...store, ...Object.fromEntries(newer) } };
  });
  const node = createMachine({
    types: {} as { events: AnyEventObject },
    context: { store: {} as Record<string, Version>, ts: 0 },
    on: {
      write: {
        actions: handle(({ context: { store, ts }, event: { key, value }, reply }) => {
          reply({ type: 'write_ok', ts: ts + 1 });
          return { ts: ts + 1, store: { ...store, [key]: { value, ts: ts + 1 } } };
        }),
      },
      kv_read: {
        actions: reply(({ context: { store }, event: { key } }) =>
          store[key]
            ? { type: 'kv_read_ok', key, ...store[key] }
            : { type: 'error', code: flaw === 'code 21' ? 21 : 20 },
        ),
      },
      ...(flaw !== 'no transition' && { kv_merge: { actions: merge } }),
    },
  });
  return protocol({ node, workload: 'lww-kv', nodeCount: 1 });
}

describe('lww-kv in the mode lww', () => {
  it('passes a correct store, with nothing to say about kv_merge', () => {
    expect(simulate(lww(), BRIEF)).not.toContain('kv_merge');
  });

  it.each([
    ['the older entry wins', '"updated" must be 1'],
    ['any entry wins', '"updated" must be 0'],
    ['nothing is stored', '"kv_merge" has given it the value'],
    ['no reply', 'never replied to "kv_merge"'],
  ])('fails a kv_merge where %s', (flaw, message) => {
    expect(findFailure(lww(flaw), 1, CALM)).toContain(message);
  });

  it('shrinks such a failure, and shows the request', () => {
    expect(() => simulate(lww('any entry wins'), BRIEF)).toThrow(/shrunk from.*kv_merge/s);
  });

  it.each(['no transition', 'error 10'])('lists kv_merge as not checked for %s', (flaw) => {
    expect(simulate(lww(flaw), BRIEF)).toMatch(/Not checked:.*"kv_merge" was not tested/s);
  });

  it('fails another error than 20 for a missing key, although the load has written every key', () => {
    expect(findFailure(lww('code 21'), 1, { ...CALM, seconds: 3, keys: 1 })).toContain('of a missing key');
  });
});

type Sibling = { value: number; vc: Record<string, number> };

function vectors(flaw = '') {
  const node = createMachine({
    types: {} as { events: AnyEventObject },
    context: { store: {} as Record<string, Sibling[]>, picksOne: false },
    on: {
      set_mode: {
        actions: handle(({ reply }) => {
          reply({ type: flaw === 'wrong reply' ? 'ok' : 'set_mode_ok' });
          return { picksOne: flaw === 'inverted mode' };
        }),
      },
      vv_write: {
        actions: handle(
          ({ context: { store, picksOne }, event: { src, key, value, context: seen }, reply }) => {
            const vc = { ...seen, [src]: (seen[src] ?? 0) + 1 };
            const isConcurrent = (one: Sibling) =>
              Object.entries(one.vc).some(([id, count]) => count > (vc[id] ?? 0));
            reply({ type: 'vv_write_ok', vc });
            const kept = picksOne ? [] : (store[key] ?? []).filter(isConcurrent);
            return { store: { ...store, [key]: [...kept, { value, vc }] } };
          },
        ),
      },
      vv_read: {
        actions: reply(({ context, event }) => {
          const values = context.store[event.key] ?? [];
          return {
            type: 'vv_read_ok',
            values,
            conflict: values.length > (flaw === 'early conflict' ? 0 : 1),
          };
        }),
      },
    },
  });
  return protocol({ node, workload: 'lww-kv', nodeCount: 1 });
}

it.each([
  ['', null],
  ['wrong reply', 'instead of "set_mode_ok"'],
  ['inverted mode', 'it must keep the concurrent writes'],
  ['early conflict', 'with a conflict, yet without several values'],
])('lww-kv in the mode vv judges a store with the flaw "%s"', (flaw, message) => {
  const failure = findFailure(vectors(flaw), 1, { ...CALM, seconds: 2, keys: 10 });
  expect(failure).toEqual(message && expect.stringContaining(message));
});

/** n1 has the data, and the others ask it. */
function sessions(refusing: string | null) {
  const refusal = { type: 'error', code: 11 };
  const read = ({ id, log }: { id: string; log: { key: number; value: number }[] }, key: number) => ({
    type: 'ryw_read_ok',
    value: log.findLast((entry) => entry.key === key)?.value ?? null,
    served_by: id,
  });
  const node = createMachine({
    types: {} as { events: AnyEventObject },
    context: ({ input }: { input: { id: string } }) => ({
      id: input.id,
      log: [] as { key: number; value: number }[],
    }),
    on: {
      write: {
        actions: handle(({ context: { id, log }, event: { key, value }, reply }) => {
          reply(id === 'n1' ? { type: 'write_ok', commit_index: log.length + 1 } : refusal);
          return { log: [...log, { key, value }] };
        }),
      },
      ryw_read: {
        actions: handle(({ context, event, send, reply }) => {
          if (context.id === refusing) reply(refusal);
          else if (context.id !== 'n1') send('n1', { type: 'redirect', request: event });
          else
            reply({ ...read(context, event.key), follower_applied_index: context.log.length, waited_ms: 0 });
        }),
      },
      redirect: {
        actions: reply(
          ({ event }) => event.request,
          ({ context, event }) => ({ ...read(context, event.request.key), reason: 'leader_preferred' }),
        ),
      },
    },
  });
  return protocol({ node, workload: 'ryw-kv' });
}

it.each([null, 'n1', 'n3'])('ryw-kv requires that every node serves reads; %s refuses them', (node) => {
  expect(findFailure(sessions(node), 1, CALM)).toEqual(
    node && expect.stringContaining(`${node} served no "ryw_read"`),
  );
});
