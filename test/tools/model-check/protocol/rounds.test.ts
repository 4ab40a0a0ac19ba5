import { describe, expect, it } from 'vitest';
import { assign } from 'xstate';
import { always, type ProtocolDefinition, sometimes } from '../../../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../../../src/tools/model-check/check.ts';
import type { ProtocolBounds } from '../../../../src/tools/model-check/protocol/check.ts';
import { concludeRounds } from '../../../../src/tools/model-check/protocol/report.ts';
import { checkInRounds, type RoundBounds } from '../../../../src/tools/model-check/protocol/rounds.ts';
import { SOAK } from '../../../support/more.ts';
import { define, type Options } from './define.ts';
import { generateProtocol } from './random-protocol.ts';

const TIME_MS = 30_000;
const nameOf = ({ timeouts, crashes }: RoundBounds) => `${timeouts ?? 'any'}/${crashes}`;

/**
 * Checks with a clock that stands still, except in some rounds.
 * @param isEndless in these rounds, 2.5 s pass whenever the search looks at the clock
 */
function runRounds(
  protocol: ProtocolDefinition,
  isEndless = (_: RoundBounds) => false,
  fixed: ProtocolBounds = {},
) {
  let nowMs = 0;
  const names: string[] = [];
  const result = checkInRounds(protocol, {
    fixed,
    timeMs: TIME_MS,
    nowMs: () => nowMs,
    onProgress(bounds) {
      if (isEndless(bounds)) nowMs += 2500;
    },
    onRound: ({ bounds }) => names.push(nameOf(bounds)),
  });
  return { names, nowMs, ...concludeRounds(result) };
}

const isUnbounded = ({ timeouts }: RoundBounds) => timeouts === undefined;
const increase = assign({ ticks: ({ context }) => Object(context).ticks + 1 });
const ticksOf = (nodes: object) => Object(nodes).n1.context.ticks;
const ANYTHING = [always('anything', () => true)];

/** Each node counts its timeouts, up to a limit, and its starts. */
function ticker(limit: number, options: Options) {
  const guard = ({ context }: { context: { ticks: number } }) => context.ticks < limit;
  return define(
    {
      context: ({ input }: { input: { stored: { starts?: number } } }) => ({
        ticks: 0,
        starts: (input.stored.starts ?? 0) + 1,
      }),
      initial: 'up',
      states: { up: { after: { 100: { guard, target: 'up', reenter: true, actions: increase } } } },
    },
    { durable: ['starts'], requests: [], properties: ANYTHING, ...options },
  );
}

describe('the rounds', () => {
  it('cover a small protocol completely', () => {
    expect(runRounds(ticker(3, {}))).toMatchObject({
      names: ['0/0', '1/0', '0/1', '1/1', '2/0', '2/1', 'any/0', 'any/1'],
      line: 'OK: all properties hold with any number of timeouts and 1 crash, on 3 nodes',
    });
  });

  it.each([
    ['without timers', define({}, { properties: ANYTHING }), ['0/0', '0/1']],
    ['with one timeout at each node', ticker(0, {}), ['0/0', '1/0', '0/1', '1/1', '2/1']],
    ['without crashes', ticker(3, { failures: 'none' }), ['0/0', '1/0', '2/0', 'any/0']],
    [
      'whose only node would stay down',
      { ...ticker(3, {}), roles: [{ ...ticker(3, { failures: 'crash-stop' }).roles[0]!, count: 1 }] },
      ['0/0', '1/0', '2/0', 'any/0'],
    ],
  ])('are skipped if they add no state to a protocol %s', (_, protocol, names) => {
    expect(runRounds(protocol)).toMatchObject({ names, exitCode: 0 });
  });

  it.each([
    [{ nodes: 2 }, ['0/0', '1/0', '0/1', '1/1', '2/0', '2/1', 'any/0', 'any/1']],
    [{ losses: 1 }, ['0/0', '1/0', '0/1', '1/1', '2/0', '2/1', 'any/0', 'any/1']],
    [{ timeouts: 3 }, ['3/0', '3/1']],
    [{ crashes: 0 }, ['0/0', '1/0', '2/0', 'any/0']],
    [{ crashes: 2, nodes: 1 }, ['0/2', '1/2', '2/2', 'any/2']],
  ])('vary what %j does not fix', (fixed, names) => {
    const result = runRounds(ticker(3, {}), undefined, fixed);
    expect(result).toMatchObject({ names, exitCode: 0 });
    expect(result.unchecked.includes('crashes (add --crashes 1)')).toBe(Object(fixed).crashes === 0);
  });

  it('have the number of nodes that the user has fixed', () => {
    const properties = [always('there are two nodes', (nodes) => Object.keys(Object(nodes)).length === 2)];
    expect(runRounds(ticker(0, { properties }), undefined, { nodes: 2 }).exitCode).toBe(0);
    const stopping = ticker(0, { failures: 'crash-stop' });
    expect(runRounds(stopping, undefined, { nodes: 1 }).names).toEqual(['0/0', '1/0']);
  });

  it('end in time if a value keeps growing, and the verdict names what they have covered', () => {
    const { line, unchecked, nowMs } = runRounds(ticker(Number.POSITIVE_INFINITY, {}), isUnbounded);
    expect(line).toMatch(/^OK: no violation found with 2 timeouts and 1 crash, on 3 nodes;/);
    expect(unchecked).toContain(
      'the runs with any number of timeouts and 0 crashes, because that round did not end',
    );
    expect(nowMs).toBeLessThanOrEqual(TIME_MS);
  });

  it('leave time for a crash after a round that does not end', () => {
    const properties = [
      always('n1 starts once', ({ n1 }) => Object(n1).context.starts === 1),
    ] as Options['properties'];
    const wide = define(
      {
        context: ({ input }: { input: { stored: { starts?: number } } }) => ({
          ticks: 0,
          starts: (input.stored.starts ?? 0) + 1,
        }),
        initial: 'idle',
        states: { idle: { after: { 100: 'counting' } }, counting: { on: { go: { actions: increase } } } },
      },
      { durable: ['starts'], properties, requests: Array(24).fill(['n1', { type: 'go' }]) } as Options,
    );
    const { names, exitCode } = runRounds(wide, ({ crashes }) => crashes === 0);
    expect({ names, exitCode }).toEqual({ names: ['0/0', '1/0', '0/1'], exitCode: 1 });
  });

  it('do not begin the same search again after one that has met no timer and has not ended', () => {
    const requests = Array(24).fill(['n1', { type: 'go' }]);
    const wide = define(
      { context: { ticks: 0 }, on: { go: { actions: increase } } },
      { properties: ANYTHING, requests },
    );
    expect(runRounds(wide, () => true)).toMatchObject({ names: ['0/0', '0/1'], nowMs: TIME_MS });
  });

  it('give the verdict UNKNOWN if none of them ends', () => {
    const requests = Array(24).fill(['n1', { type: 'go' }]);
    const wide = define(
      { context: { ticks: 0 }, on: { go: { actions: increase } } },
      { properties: ANYTHING, requests },
    );
    expect(runRounds(wide, () => true)).toMatchObject({
      exitCode: 2,
      line: expect.stringMatching(/^UNKNOWN.*time limit/),
    });
  });
});

describe('a property of the kind "sometimes"', () => {
  const reaching = (ticks: number, limit: number) =>
    ticker(limit, { properties: [sometimes('n1 has counted', (nodes) => ticksOf(nodes) === ticks)] });

  it('may hold only in a late round, even if that does not end', () => {
    expect(runRounds(reaching(3, 3)).exitCode).toBe(0);
    expect(runRounds(reaching(3, Number.POSITIVE_INFINITY), isUnbounded).exitCode).toBe(0);
  });

  it('fails only if all rounds have ended without it', () => {
    expect(runRounds(reaching(-1, 3)).exitCode).toBe(1);
    expect(runRounds(reaching(-1, Number.POSITIVE_INFINITY), isUnbounded).exitCode).toBe(2);
  });
});

it('the rounds give random protocols the verdict of one search with their largest bounds', () => {
  const verdicts = new Set<string>();
  for (let seed = 0; seed < (SOAK ? 60 : 4); seed += 1) {
    const { definition } = generateProtocol(seed, 'roles');
    const expected = check(definition, { crashes: 1, maxStates: 150 });
    if (expected.verdict === 'unknown') continue;
    verdicts.add(expected.verdict);
    expect(runRounds(definition).valid, `seed ${seed}`).toBe(expected.verdict === 'holds');
  }
  expect(verdicts.size).toBeGreaterThan(0);
});
