import { format } from 'node:util';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { assign, createMachine } from 'xstate';
import {
  always,
  eventually,
  type NodeSnapshots,
  type ProtocolDefinition,
  protocol,
  reply,
  send,
} from '../../../src/core/maelstrom/protocol/index.ts';
import { loadProtocol } from '../../../src/core/maelstrom/protocol/load.ts';
import { Prng } from '../../../src/core/util/prng.ts';
import { readNemesis } from '../../../src/tools/faults/grammar.ts';
import { shrinkFailure } from '../../../src/tools/shrink/index.ts';
import { RecordedRun } from '../../../src/tools/shrink/recorded-run.ts';
import { Replay } from '../../../src/tools/shrink/replay.ts';
import { rulesOf } from '../../../src/tools/shrink/rules.ts';
import { toScript } from '../../../src/tools/shrink/script.ts';
import { underFaults } from '../../../src/tools/shrink/shrinker.ts';
import { drawProtocolOptions, type SimulationOptions } from '../../../src/tools/simulator/options.ts';
import { ProtocolRun } from '../../../src/tools/simulator/protocol-run.ts';
import { summarizeProtocol } from '../../../src/tools/simulator/read-options.ts';
import { MORE } from '../../support/more.ts';

type Args = { context: { id: string; count: number }; event: { number: number } };

function optionsOf(definition: ProtocolDefinition, seed: number): SimulationOptions {
  return { ...drawProtocolOptions(seed, summarizeProtocol(definition)), seconds: 2, opsPerSecond: 10 };
}

/** Shrinks the first seed that fails. */
function shrink(definition: ProtocolDefinition, nemesis: string) {
  for (let seed = 1; seed <= 100; seed += 1) {
    const options = { ...optionsOf(definition, seed), nemesis: readNemesis(nemesis) };
    const { failure } = new ProtocolRun(definition, options).run();
    if (failure !== null) return { ...shrinkFailure(definition, options, failure), seed: `seed ${seed}` };
  }
  return expect.unreachable('no seed fails');
}

/** n1 sends the numbers from 1 to `last` to n2, one every 100 ms. n2 counts the messages. */
function defineCounting(last: number, options: object, onNumber: (args: Args) => void = () => {}) {
  const count = assign(({ context }) => ({ count: context.count + 1 }));
  const tick = {
    guard: ({ context }: Args) => context.id === 'n1' && context.count < last,
    target: 'running',
    reenter: true,
    actions: [count, send('n2', ({ context }) => ({ type: 'number', number: context.count }))],
  };
  const node = createMachine({
    context: ({ input }: { input: { id: string } }) => ({ id: input.id, count: 0 }),
    on: { number: { actions: [count, onNumber] } },
    initial: 'running',
    states: { running: { after: { 100: tick } } },
  } as object);
  return protocol({ node, failures: 'none', ...options });
}

const arrival = (last: number) => [
  eventually('all arrive', ({ n2 }: NodeSnapshots) => n2?.context.count >= last),
];

const listAdvice = (lines: readonly string[]) =>
  lines
    .join(' ')
    .replaceAll(/\s+/g, ' ')
    .match(/(?<=set network: \{ ).*?(?= \})/g);

describe('a shrunk run', () => {
  it('has only the two requests of a stale read, and repeats', async () => {
    const naive = await loadProtocol('examples/protocols/naive/lin-kv.ts');
    const { shrunk, lines, seed } = shrink(naive, 'partition@2,loss:0.5,clock-skew:20@5');
    expect(shrunk?.steps, seed).toBe(2);
    expect(shrunk!.create(null).run().failure).toBe(shrunk!.failure);
    expect(shrink(naive, 'partition@2,loss:0.5,clock-skew:20@5').lines).toEqual(lines);
  });

  it('marks the duplicate that it needs', () => {
    const properties = [
      always('none is invented', ({ n1, n2 }: NodeSnapshots) => n2?.context.count <= n1?.context.count),
    ];
    const { lines, seed } = shrink(defineCounting(20, { properties }), 'duplicate:0.2,pause@1');
    expect(lines.join('\n').match(/number from n1.*/g), seed).toEqual([
      expect.stringContaining('{number: 1}'),
      expect.stringContaining('{number: 1} (duplicate'),
    ]);
    expect(listAdvice(lines)).toEqual(['duplicating: false']);
    expect(lines.join(' ').replaceAll(/\s+/g, ' ')).toContain('does not rule out a retry');
  });

  it('names the option that rules out its reordering', () => {
    const note = assign(({ context, event }) => ({
      last: event.number,
      isLate: event.number < context.last,
    }));
    const properties = [always('none is late', ({ n2 }: NodeSnapshots) => !n2?.context.isLate)];
    const { lines, seed } = shrink(defineCounting(20, { properties }, note as never), 'reorder');
    expect(listAdvice(lines), seed).toEqual(['ordered: true']);
  });

  it('of a hang loses one message, and ends with the timers', () => {
    const { lines, seed } = shrink(defineCounting(10, { properties: arrival(10) }), 'loss:0.5');
    expect(
      lines.filter((line) => line.includes('never gets')),
      seed,
    ).toHaveLength(1);
    expect(lines).toContain('      n2  running count=9  no timer runs');
    expect(listAdvice(lines)).toEqual(['lossy: false']);
  });

  it('stays within "assuming"', () => {
    // The node assumes that no request comes while it starts. Its bug is the reply to the third one.
    const count = assign(({ context }) => ({ count: context.count + 1 }));
    const respond = reply(({ context }) => ({ type: context.count === 3 ? 'oops' : 'ping_ok' }));
    const node = createMachine({
      context: { count: 0 },
      initial: 'starting',
      states: {
        starting: {
          after: { 10: 'ready' },
          on: { ping: { target: 'surprised', actions: reply({ type: 'oops' }) } },
        },
        ready: { on: { ping: { actions: [count, respond] } } },
        surprised: {},
      },
    } as object);
    const model = createMachine({ on: { ping: { actions: reply({ type: 'ping_ok' }) } } });
    const definition = protocol({
      roles: { server: { node } },
      workload: { model, operations: [{ type: 'ping' }] },
      assuming: ({ n1 }: NodeSnapshots) => n1?.value !== 'surprised',
    });
    const { lines, seed } = shrink(definition, 'none');
    expect(lines.join('\n'), seed).toContain('n1 (server)  ready count=3');
  });

  it('adds no log lines, and those of the first run have their time and node', () => {
    const log = vi.spyOn(console, 'info').mockImplementation(() => {});
    onTestFinished(() => log.mockRestore());
    shrink(
      // biome-ignore lint/suspicious/noConsole: the chart under test logs.
      defineCounting(1, { properties: arrival(2) }, ({ event }) => console.info('got %d', event.number)),
      'none',
    );
    expect(log.mock.calls.map((values) => format(...values))).toEqual([
      expect.stringMatching(/^\[0\.\d+ s n2\] got 1$/),
    ]);
  });
});

const EXAMPLES = ['raft', 'primary-backup', 'kafka', 'version-vectors', 'maekawa', 'three-phase-commit'];
const RIGHT: { readonly [name: string]: () => ProtocolDefinition | Promise<ProtocolDefinition> } = {
  ...Object.fromEntries(EXAMPLES.map((name) => [name, () => loadProtocol(`examples/protocols/${name}.ts`)])),
  'a chart that relies on ordered links': () =>
    defineCounting(
      20,
      { network: { lossy: false, ordered: true }, properties: arrival(20) },
      ({ context, event }) => expect(event.number).toBe(context.count),
    ),
  'a chart that relies on prompt messages and timers': () =>
    defineCounting(20, { network: { synchronous: true }, properties: arrival(0) }, ({ event }) =>
      expect(performance.now() - 100 * event.number).toBeCloseTo(0, -1),
    ),
};

it.each(Object.keys(RIGHT))('any part of a script is a legal run, which %s passes', async (name) => {
  const definition = await RIGHT[name]!();
  const listCauses = ({ log }: RecordedRun) =>
    underFaults(log).flatMap((event) =>
      event.type === 'step' && event.message ? `${event.actor} ${event.message.body.type}` : [],
    );
  for (let seed = 1; seed <= 2 * MORE; seed += 1) {
    const original = new RecordedRun(definition, { ...optionsOf(definition, seed), syncMs: 0 });
    expect(original.run().failure, `seed ${seed}`).toBeNull();
    const script = toScript(original, underFaults(original.log), true);
    const prng = new Prng(seed);
    for (const share of [1, 0.9, 0.7, 0.5]) {
      const part = script.filter(({ type }) => type === 'start' || prng.chance(share));
      const replay = new Replay({ original, rules: rulesOf(original), recovers: share === 0.7 }, part);
      expect(replay.run().failure, `seed ${seed}, share ${share}`).toBeNull();
      if (share === 1) expect(listCauses(replay), `seed ${seed}`).toEqual(listCauses(original));
    }
  }
});
