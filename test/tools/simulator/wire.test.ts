import { describe, expect, it } from 'vitest';
import { Prng } from '../../../src/core/util/prng.ts';
import { Network } from '../../../src/tools/simulator/network.ts';
import { drawOptions } from '../../../src/tools/simulator/options.ts';
import { Schedule } from '../../../src/tools/simulator/schedule.ts';
import { ConflictStoreRun } from '../../../src/tools/simulator/stores/conflict-store-run.ts';
import { LogRun } from '../../../src/tools/simulator/stores/log-run.ts';
import type { NetworkBody } from '../../../src/tools/simulator/trace.ts';
import { Trace } from '../../../src/tools/simulator/trace.ts';
import { SOAK, soakOnly } from '../../support/more.ts';

function wire(onlyLines = false) {
  const schedule = new Schedule();
  const trace = new Trace();
  const network = new Network(schedule, new Prng(1), trace, { onlyLines });
  const arrived: unknown[] = [];
  network.attach(
    'n2',
    (line) => arrived.push(JSON.parse(line).body),
    () => true,
    ({ body }) => arrived.push(body),
  );
  const run = () => {
    const untilMs = schedule.nowMs + 10_000;
    while (schedule.runNext(untilMs));
  };
  /** The first message is sent as a JSON line. */
  const open = () => {
    network.send('n1', 'n2', { type: 'first' });
    run();
    arrived.length = 0;
  };
  return { network, arrived, run, open, trace };
}

describe('messages between simulated nodes', () => {
  it.each(['lin-kv', 'ryw-kv'] as const)(
    'give the same trace whether they are passed as objects or as JSON lines: %s',
    (workload) => {
      for (const seed of [4, ...soakOnly(11, 23)]) {
        const options = { ...drawOptions(seed, workload), seconds: SOAK ? 4 : 2 };
        const [handed, lines] = [
          new LogRun(options).run(),
          new LogRun({ ...options, onlyLines: true }).run(),
        ];
        expect(handed.failure).toBe(lines.failure);
        expect(handed.stats.committed).toBeGreaterThan(0);
        expect(handed.traceHash).toBe(lines.traceHash);
        expect(handed.history).toEqual(lines.history);
        expect(handed.traceTail()).toEqual(lines.traceTail());
      }
    },
  );

  it('give the same trace as objects and as JSON lines in the conflict store', () => {
    for (const seed of [4, ...soakOnly(11)]) {
      const options = { ...drawOptions(seed, 'lww-kv'), seconds: SOAK ? 4 : 2 };
      const [handed, lines] = [
        new ConflictStoreRun(options).run(),
        new ConflictStoreRun({ ...options, onlyLines: true }).run(),
      ];
      expect(handed.failure).toBe(lines.failure);
      expect(handed.traceHash).toBe(lines.traceHash);
    }
  });

  it.each([
    ['undefined', undefined],
    ['NaN', Number.NaN],
    ['-0', -0],
    ['an object of Map', new Map()],
    ['an object of Date', new Date(0)],
  ])('are refused when they are not JSON: %s', (what, value) => {
    const { network } = wire();
    const body = { type: 'odd', list: [{ value }] } as unknown as NetworkBody;
    expect(() => network.send('n1', 'n2', body)).toThrow(
      `n1 sends n2 a message odd in which ${what} is not JSON`,
    );
  });

  it('are refused when they were changed after they were sent', () => {
    const { network, run, open } = wire();
    open();
    // One message in four is checked again.
    for (let i = 0; i < 4; i += 1) {
      const entries = [{ term: 1 }];
      network.send('n1', 'n2', { type: 'append', entries });
      entries.push({ term: 2 });
    }
    expect(run).toThrow('a message was changed after it was sent: it is now {"src":"n1"');
  });

  it('allow the receiver to add the sender as `from`', () => {
    const { network, run, open, arrived } = wire();
    open();
    const body: { [name: string]: string } = { type: 'append' };
    network.send('n1', 'n2', body);
    body.from = 'n1';
    run();
    expect(arrived).toEqual([{ type: 'append', from: 'n1' }]);
    for (let i = 0; i < 4; i += 1) network.send('n1', 'n2', body);
    body.from = 'n3';
    expect(run).toThrow('changed after it was sent');
  });

  it.each([
    ['a field', { type: 'm', a: 1, b: [] }, { type: 'm', a: 2, b: [] }],
    ['a name', { type: 'm', a: 1 }, { type: 'm', b: 1 }],
    ['the order of fields', { type: 'm', a: 1, b: 2 }, { type: 'm', b: 2, a: 1 }],
    ['where a list ends', { type: 'm', a: [[1], 2] }, { type: 'm', a: [[1, 2]] }],
    [
      'where an object ends',
      { type: 'm', a: { b: { c: 1 }, d: 2 } },
      { type: 'm', a: { b: { c: 1, d: 2 } } },
    ],
    ['a number or its text', { type: 'm', a: 1 }, { type: 'm', a: '1' }],
    ['null or nothing', { type: 'm', a: null }, { type: 'm' }],
    ['a small fraction', { type: 'm', a: 0.1 + 0.2 }, { type: 'm', a: 0.3 }],
    [
      'the end of a long text',
      { type: 'm', a: `${'x'.repeat(500)}a` },
      { type: 'm', a: `${'x'.repeat(500)}b` },
    ],
  ])('give different trace hashes if they differ in %s', (_, a, b) => {
    const hashOf = (body: NetworkBody) => {
      const { network, run, trace } = wire();
      network.send('n1', 'n2', body);
      run();
      return trace.hash;
    };
    expect(hashOf(a as unknown as NetworkBody)).not.toBe(hashOf(b as unknown as NetworkBody));
    expect(hashOf(a as unknown as NetworkBody)).toBe(hashOf(a as unknown as NetworkBody));
  });
});
