import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { Prng } from '../../../src/core/util/prng.ts';
import type { HistoryEvent, Json } from '../../../src/tools/histories/history.ts';
import { operations, type RecordedOperation } from '../../../src/tools/histories/operations.ts';
import {
  canEndIn,
  checkSequential,
  type Result,
  type SequentialModel,
} from '../../../src/tools/histories/sequential.ts';
import { MORE } from '../../support/more.ts';

/** A queue as JSON text. `take` is blocked while it is empty, and `pop` then returns null. */
const QUEUE: SequentialModel<string> = {
  initial: '[]',
  apply(state, { f, value }) {
    const items: Json[] = JSON.parse(state);
    if (f === 'push')
      return { state: JSON.stringify([...items, Object(value).item]), result: { type: 'push_ok' } };
    if (f === 'take' && items.length === 0) return null;
    return { state: JSON.stringify(items.slice(1)), result: { type: 'pop_ok', item: items[0] ?? null } };
  },
  describe: (state) => `the state ${state}`,
};

/** The same queue, but an empty one takes only pushes of client c0, and a pop of c1 removes the last item. */
const PERSONAL_QUEUE: SequentialModel<string> = {
  ...QUEUE,
  apply(state, invocation) {
    const { f, client } = invocation;
    const items: Json[] = JSON.parse(state);
    if (f === 'push' && items.length === 0 && client !== 'c0') return { state, result: { type: 'push_ok' } };
    if (f !== 'pop' || client !== 'c1') return QUEUE.apply(state, invocation);
    return {
      state: JSON.stringify(items.slice(0, -1)),
      result: { type: 'pop_ok', item: items.at(-1) ?? null },
    };
  },
};

type Shape = {
  operations: number;
  clients: number;
  unknownShare: number;
  wrongShare: number;
  items?: number;
};

/** Each operation takes effect at some moment while it is open, so only its wrong results make a history illegal. */
function generate(seed: number, shape: Shape, model = QUEUE): HistoryEvent[] {
  const prng = new Prng(seed);
  const events: HistoryEvent[] = [];
  const add = (event: Omit<HistoryEvent, 'index' | 'timeMs'>) => {
    events.push({ ...event, index: events.length, timeMs: events.length });
    return events.at(-1)!;
  };
  const open = new Map<number, { invocation: HistoryEvent; result?: Result | undefined }>();
  let state = QUEUE.initial;
  for (let begun = 0; begun < shape.operations;) {
    const client = prng.below(shape.clients);
    const call = open.get(client);
    if (call === undefined) {
      begun += 1;
      const f = prng.pick(['push', 'push', 'pop', 'pop', 'take']);
      const value = f === 'push' ? { item: begun % (shape.items ?? Number.MAX_SAFE_INTEGER) } : {};
      open.set(client, {
        invocation: add({ process: begun, type: 'invoke', f, value, client: `c${client}` }),
      });
      continue;
    }
    const { process, f } = call.invocation;
    if (prng.chance(shape.unknownShare / 2)) {
      add({ process, type: 'info', f });
      open.delete(client);
    } else if (call.result === undefined) {
      const step = model.apply(state, call.invocation);
      state = step?.state ?? state;
      call.result = step?.result;
      if (step !== null) continue;
      add({ process, type: 'fail', f });
      open.delete(client);
    } else {
      const isWrong = f !== 'push' && prng.chance(shape.wrongShare);
      const value = isWrong ? { type: 'pop_ok', item: prng.below(3) } : (call.result as Json);
      add({ process, type: 'ok', f, value });
      open.delete(client);
    }
  }
  return events;
}

/** The most operations with a result that an order can have. Tries every order, without remembering or skipping anything. */
function countLongest(
  left: readonly RecordedOperation[],
  model: SequentialModel<string>,
  state = model.initial,
): number {
  const required = left.filter(({ outcome }) => outcome === 'ok');
  let longest = 0;
  for (const operation of left) {
    if (longest === required.length) break;
    if (required.some(({ completion }) => completion!.index < operation.invocation.index)) continue;
    const step = operation.outcome === 'fail' ? null : model.apply(state, operation.invocation);
    if (step === null) continue;
    const isRequired = operation.outcome === 'ok';
    if (isRequired && JSON.stringify(step.result) !== JSON.stringify(operation.completion?.value)) continue;
    const others = left.filter((other) => other !== operation);
    longest = Math.max(longest, Number(isRequired) + countLongest(others, model, step.state));
  }
  return longest;
}

it.each([
  ['ignores', QUEUE],
  ['reads', PERSONAL_QUEUE],
])('agrees with a search through all orders if the model %s the clients', async (_, model) => {
  const verdicts = { ok: 0, illegal: 0, unknown: 0 };
  await fc.assert(
    fc.property(fc.nat(), fc.integer({ min: 1, max: 4 }), (seed, clients) => {
      const events = generate(
        seed,
        {
          operations: 9,
          clients,
          unknownShare: 0.4,
          wrongShare: 0.3,
          items: 2,
        },
        model,
      );
      const result = checkSequential(events, model);
      verdicts[result.verdict] += 1;
      if (result.operations === 0) return;
      const longest = countLongest(operations(events, false), model);
      expect(result.verdict).toBe(longest === result.operations ? 'ok' : 'illegal');
      if (result.verdict === 'illegal')
        expect(result.contradiction.text).toContain(`The longest possible order covers ${longest} of`);
    }),
    { numRuns: 1000 * MORE },
  );
  expect(Math.min(verdicts.ok, verdicts.illegal)).toBeGreaterThan(100);
});

it('decides most long histories of a queue with some unknown outcomes, and refuses none', () => {
  const verdicts = Array.from({ length: 10 }, (_, seed) => {
    const events = generate(seed + 1, { operations: 400, clients: 4, unknownShare: 0.05, wrongShare: 0 });
    return checkSequential(events, QUEUE).verdict;
  });
  expect(verdicts).not.toContain('illegal');
  expect(verdicts.filter((verdict) => verdict === 'ok').length).toBeGreaterThanOrEqual(8);
});

it('tries only one of several equal operations of unknown outcome', () => {
  const pushes = Array.from(
    { length: 40 },
    (_, index): HistoryEvent => ({
      index,
      timeMs: 0,
      process: index,
      client: `c${index}`,
      type: 'invoke',
      f: 'push',
      value: { item: 1 },
    }),
  );
  // No subset of the pushes fits, and the search must rule out all of them.
  expect(canEndIn(operations(pushes, false), QUEUE, (state) => state.includes('2'))).toBe(false);
});

function inSequence(...calls: readonly (readonly [f: string, value: Json, result: Json])[]): HistoryEvent[] {
  return calls.flatMap(([f, value, result], at): HistoryEvent[] => [
    { index: 2 * at, timeMs: at, process: 0, client: 'c1', type: 'invoke', f, value },
    { index: 2 * at + 1, timeMs: at, process: 0, type: 'ok', f, value: result },
  ]);
}

it('names the operation that no order allows, and what the model replies', () => {
  const events = inSequence(
    ['push', { item: 1 }, { type: 'push_ok' }],
    ['pop', {}, { type: 'pop_ok', item: 2 }],
  );
  expect(checkSequential(events, QUEUE)).toMatchObject({
    verdict: 'illegal',
    contradiction: {
      title:
        'The pop of client c1 returned pop_ok {"item":2}, but with the state [1] the model replies pop_ok {"item":1}',
      culprits: [{ f: 'pop' }],
    },
  });
});

it('shows the longest order, also if a shorter one has the operation that completed first', () => {
  const calls = [
    ['push', { item: 1 }, { type: 'push_ok' }],
    ['take', {}, { type: 'pop_ok', item: 1 }],
    ['claim', {}, { type: 'pop_ok', item: 1 }],
    ['confirm', {}, { type: 'confirm_ok' }],
  ] as const;
  const [invocations, completions] = [0, 1].map((half) =>
    inSequence(...calls).filter((_, at) => at % 2 === half),
  );
  const events = [...invocations!, ...completions!].map((event, index) => ({
    ...event,
    index,
    timeMs: index,
    process: index % 4,
  }));
  const model: SequentialModel<string> = {
    ...QUEUE,
    apply(state, invocation) {
      if (invocation.f === 'claim') return state === '[1]' ? { state: '[2]', result: calls[2][2] } : null;
      if (invocation.f === 'confirm') return state === '[2]' ? { state, result: calls[3][2] } : null;
      return QUEUE.apply(state, invocation);
    },
  };
  expect(checkSequential(events, model)).toMatchObject({
    contradiction: { text: expect.stringContaining('covers 3 of the 4'), culprits: [{ f: 'take' }] },
  });
});

it('ignores the fields of a result that the model does not have, but not missing ones', () => {
  expect(
    checkSequential(inSequence(['pop', {}, { type: 'pop_ok', item: null, index: 7 }]), QUEUE).verdict,
  ).toBe('ok');
  expect(checkSequential(inSequence(['pop', {}, { type: 'pop_ok' }]), QUEUE).verdict).toBe('illegal');
});

it('has no verdict without a completed operation, or after it is cancelled', () => {
  expect(checkSequential([], QUEUE).verdict).toBe('unknown');
  const events = generate(1, { operations: 3000, clients: 3, unknownShare: 0, wrongShare: 0 });
  expect(checkSequential(events, QUEUE, () => true)).toMatchObject({ reason: 'the check was cancelled' });
});
