import { describe, expect, it } from 'vitest';
import { type AnyMachineSnapshot, assign } from 'xstate';
import {
  always,
  eventually,
  type ProtocolDefinition,
  send,
} from '../../../../src/core/maelstrom/protocol/index.ts';
import { readNemesis } from '../../../../src/tools/faults/grammar.ts';
import { check } from '../../../../src/tools/model-check/check.ts';
import { replay } from '../../../../src/tools/model-check/replay.ts';
import { PropertyMonitor } from '../../../../src/tools/monitor/property-monitor.ts';
import { drawProtocolOptions, type SimulationOptions } from '../../../../src/tools/simulator/options.ts';
import { ProtocolRun } from '../../../../src/tools/simulator/protocol-run.ts';
import { summarizeProtocol } from '../../../../src/tools/simulator/read-options.ts';
import { workloadOf } from '../../../../src/tools/workloads/user-protocol.ts';
import { define, type Options, startingWith } from './define.ts';

function simulate(definition: ProtocolDefinition, seed: number, options: Partial<SimulationOptions> = {}) {
  const drawn = drawProtocolOptions(seed, { ...summarizeProtocol(definition), nodes: 2 });
  return new ProtocolRun(definition, { ...drawn, seconds: 2, ...options }).run();
}

describe('within', () => {
  const nextTerm = { target: 'candidate', reenter: true };
  const config = {
    context: { term: 0 },
    ...startingWith({
      candidate: { entry: assign({ term: ({ context }) => context.term + 1 }), after: { 10: nextTerm } },
    }),
  };
  const termsUpTo = (most: number) => ({
    within: ({ n1 }: { [node: string]: AnyMachineSnapshot }) => n1?.context.term <= most,
  });
  const staysBelow = (term: number): Options => ({
    properties: [always('low terms', ({ n1 }) => n1?.context.term < term)],
  });

  it('checks the first state outside, and expands it no further', () => {
    expect(check(define(config, { ...termsUpTo(3), ...staysBelow(4) })).verdict).toBe('violated');
    expect(check(define(config, { ...termsUpTo(3), ...staysBelow(5) }))).toMatchObject({
      verdict: 'holds',
      reachedConstraint: true,
      bounds: expect.stringContaining('"within" (reached)'),
    });
  });

  it('says if no run has reached it', () => {
    const result = check(define(config, { ...termsUpTo(3), ...staysBelow(5) }), { timeouts: 1 });
    expect(result).toMatchObject({ verdict: 'holds', reachedConstraint: false });
  });

  it('does not judge a goal that every run misses only outside the assumption', () => {
    const properties: Options['properties'] = [eventually('never', () => false)];
    expect(check(define(config, { assuming: termsUpTo(3).within, properties }))).toMatchObject({
      verdict: 'unknown',
      reason: '"never" could not be checked, because the run left "assuming"',
    });
  });

  it('reaches a goal beyond the bound in a run without faults', () => {
    const properties: Options['properties'] = [eventually('high', ({ n1 }) => n1?.context.term > 6)];
    expect(check(define(config, { ...termsUpTo(3), properties })).verdict).toBe('holds');
  });

  it('bounds the nodes that are down at the same time, but not those that crash in turn', () => {
    const counting = {
      context: ({ input }: { input: { stored: { starts?: number } } }) => ({
        starts: (input.stored.starts ?? 0) + 1,
      }),
    };
    const properties: Options['properties'] = [
      always('one runs', (_, { down }) => down.length < 3),
      always('one has never crashed', (nodes) =>
        Object.values(nodes).some((one) => one.context.starts === 1),
      ),
    ];
    const findViolated = (mostDown: number) => {
      const within: Options['within'] = (_, { down }) => down.length <= mostDown;
      return check(define(counting, { durable: ['starts'], within, properties }), { crashes: 3 }).property;
    };
    expect([0, 1, 2].map(findViolated)).toEqual([null, 'one has never crashed', 'one runs']);
  });

  it('ends the checks of a simulated run only as an assumption', () => {
    expect(
      simulate(define(config, { ...termsUpTo(3), ...staysBelow(5) }), 1, { nemesis: [] }).failure,
    ).toContain('low terms');
    const { failure, judgements } = simulate(
      define(config, { assuming: termsUpTo(3).within, ...staysBelow(5) }),
      1,
      {
        nemesis: [],
      },
    );
    expect(failure).toBeNull();
    expect(judgements).toContainEqual(expect.objectContaining({ text: 'the run left "assuming"' }));
  });

  it.each([
    ['is not valid', 3],
    ['is false at the start', () => false],
    ['"within" throws', () => JSON.parse('')],
  ])('is refused if it %s', (message, within) => {
    expect(() => check(define(config, { ...staysBelow(5), within: within as never }))).toThrow(message);
  });
});

describe('a node that has used up its timeouts on a synchronous network', () => {
  /** n1 counts its heartbeats for ever. n2 has two deadlines in a row, and n3 suspects n1 after a silence. */
  const config = {
    context: ({ input }: { input: { id: string } }) => ({ id: input.id, beats: 0 }),
    initial: 'trusting',
    states: {
      trusting: {
        always: [
          { guard: ({ context }: AnyMachineSnapshot) => context.id === 'n1', target: 'beating' },
          { guard: ({ context }: AnyMachineSnapshot) => context.id === 'n2', target: 'early' },
        ],
        on: { heartbeat: { target: 'trusting', reenter: true } },
        after: { 250: 'suspecting' },
      },
      suspecting: {},
      beating: {
        entry: [send('n3', { type: 'heartbeat' }), assign({ beats: ({ context }) => context.beats + 1 })],
        after: { 100: { target: 'beating', reenter: true } },
      },
      early: { after: { 1000: 'late' } },
      late: { after: { 1000: 'expired' } },
      expired: {},
    },
  };
  const checkAvoids = (state: string, timeouts: number) => {
    const properties: Options['properties'] = [
      always('it is avoided', (nodes) => !Object.values(nodes).some(({ value }) => value === state)),
    ];
    return check(define(config, { network: { synchronous: true }, requests: [], properties }), { timeouts });
  };

  it('does not stop the clock of the others', () => {
    expect(checkAvoids('late', 1).verdict).toBe('violated');
    expect(checkAvoids('expired', 2).verdict).toBe('violated');
    expect(checkAvoids('expired', 1).property).toBeNull();
  });

  it('does not fall silent, and the search ends', () => {
    expect(checkAvoids('suspecting', 2)).toMatchObject({ property: null, complete: true });
  });
});

describe('a synchronous network', () => {
  /** n1 sends heartbeats, and n2 suspects it after a silence. */
  function defineDetector(timeoutMs: number, options: Options = {}) {
    const beat = { target: 'beating', reenter: true };
    const config = {
      context: ({ input }: { input: { id: string } }) => ({ id: input.id }),
      initial: 'trusting',
      states: {
        beating: { entry: send('n2', { type: 'heartbeat' }), after: { 100: beat } },
        trusting: {
          always: { guard: ({ context }: AnyMachineSnapshot) => context.id === 'n1', target: 'beating' },
          on: { heartbeat: { target: 'trusting', reenter: true } },
          after: { [timeoutMs]: 'suspecting' },
        },
        suspecting: {},
      },
    };
    return define(config, {
      requests: [],
      network: { synchronous: true },
      failures: 'crash-stop',
      properties: [
        always('accuracy', ({ n2 }, { down }) => n2?.value !== 'suspecting' || down.includes('n1')),
        eventually('completeness', ({ n2 }, { down }) => `${down}` !== 'n1' || n2?.value === 'suspecting'),
      ],
      ...options,
    });
  }
  const bounds = { nodes: 2, crashes: 1 };

  it('lets a timeout detect only real crashes', () => {
    expect(check(defineDetector(101), bounds)).toMatchObject({ verdict: 'holds', complete: true });
    for (const seed of [1, 2, 3, 4, 5, 6]) expect(simulate(defineDetector(101), seed).failure).toBeNull();
  });

  it.each([
    ['the timeout is due with the heartbeat', defineDetector(100)],
    ['it is lossy', defineDetector(250, { network: { synchronous: true, lossy: true } })],
    ['a node is down for a while', defineDetector(250, { failures: 'crash-recovery' })],
    ['it is only reliable', defineDetector(250, { network: { lossy: false, ordered: true } })],
  ])('allows a false suspicion if %s', (_, definition) => {
    const { property, trace } = check(definition, bounds);
    expect(property).toBe('accuracy');
    expect(replay(definition, trace, bounds)).toBe('accuracy');
  });

  it('is named as broken by faults, by delays and by real processes', () => {
    const definition = defineDetector(150);
    const assumptionsOf = (options: Partial<SimulationOptions>) =>
      simulate(definition, 1, options).verdict.details.assumptions;
    expect(assumptionsOf({})).toMatch(/, synchronous; failures are crash-stop$/);
    expect(assumptionsOf({ nemesis: readNemesis('pause') })).toContain(
      'pause breaks the assumption synchronous',
    );
    expect(assumptionsOf({ maxDelayMs: 30 })).toContain('30 ms break the assumption synchronous');
    const empty = workloadOf(definition).check([], { isCancelled: () => false, circumstances: {} });
    const { details } = new PropertyMonitor(definition, ['n1']).annotate(empty, []);
    expect(details.assumptions).toContain('real processes cannot keep the assumption synchronous');
  });

  it('cannot duplicate', () => {
    const network = { synchronous: true, duplicating: true };
    expect(() => defineDetector(150, { network })).toThrow('both synchronous and duplicating');
  });
});

it.each([{}, { duplicating: false }, { ordered: true }, { lossy: false }, { synchronous: true }])(
  'a message that is sent twice survives one loss, but not two, on the network %j',
  (network) => {
    const sendNews = send('n2', { type: 'news' });
    const config = {
      on: { news: '.informed' },
      ...startingWith({ sending: { entry: [sendNews, sendNews] }, informed: {} }),
    };
    const properties: Options['properties'] = [eventually('n2 knows', ({ n2 }) => n2?.value === 'informed')];
    const results = [0, 1, 2].map((losses) => check(define(config, { network, properties }), { losses }));
    expect(results.map(({ verdict }) => verdict)).toEqual(['holds', 'holds', 'violated']);
    expect(results[1]?.assumptions).toContain('lossy for at most 1 message');
  },
);
