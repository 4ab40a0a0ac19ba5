import { execFileSync } from 'node:child_process';
import { randomFill } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { assign, createMachine } from 'xstate';
import { TABLE } from '../../../src/core/platform/world/table.ts';
import {
  always,
  assertOk,
  check,
  pathsOf,
  protocol,
  scenario,
  simulate,
  startTestNode,
} from '../../../src/main/testing.ts';
import { WallClocks } from '../../../src/tools/processes/wall-clocks.ts';
import { callEntry, MONOTONIC, RANDOM, WAITING, WALL } from '../../core/platform/world/samples.ts';
import { simulateActors } from '../testing/scenario/simulate.ts';

/** Runs each entry of the world's table through each tool. */

function createProbe(probe: (self: { send(event: { type: string }): void }) => unknown) {
  const run = assign(({ self }) => {
    probe(self);
    return {};
  });
  return createMachine({
    id: 'probe',
    initial: 'idle',
    states: { idle: { on: { go: 'done' } }, done: { entry: run } },
  });
}

type Machine = ReturnType<typeof createProbe>;
const toProtocol = (node: Machine, holds = () => true) =>
  protocol({ node, requests: [['n1', { type: 'go' }]], properties: [always('anything', holds)] } as never);
const toScenario = (probe: Machine) =>
  scenario({ actors: { probe }, events: { probe: [{ type: 'go' }] }, maxEvents: 1 });

/** Each throws unless the tool passes the machine. */
const TOOLS: Record<string, (machine: Machine) => unknown> = {
  'sim of a protocol': (machine) =>
    simulate(toProtocol(machine), { seeds: 1, nodes: 1, nemesis: 'none', timeLimit: 1 }),
  'check of a protocol': (machine) => assertOk(check(toProtocol(machine), { nodes: 1 })),
  'sim of a scenario'(machine) {
    const { failure } = simulateActors(toScenario(machine), 1, {
      nodes: '1',
      nemesis: 'none',
      'time-limit': '0.3',
    });
    if (failure !== null) throw new Error(failure);
  },
  'check of a scenario': (machine) => assertOk(check(toScenario(machine))),
  pathsOf: (machine) => pathsOf({ machine }),
};

const REFUSED = TABLE.filter(({ kind }) => kind === 'refused').map(({ path }) => path);

/** The clocks that do not show the same time as `Date.now()` and `performance.now()`. */
function listDisagreeing(): string[] {
  const [wallMs, uptimeMs] = [Math.trunc(Date.now()), performance.now()];
  return [
    ...Object.keys(WALL).filter((path) => !WALL[path]!(wallMs)),
    ...Object.keys(MONOTONIC).filter((path) => !(Math.abs(MONOTONIC[path]!() - uptimeMs) < 0.01)),
  ];
}

function throws(call: () => unknown): boolean {
  try {
    call();
    return false;
  } catch (error) {
    return /\bcalls /.test(String(error));
  }
}

it('has a sample of each virtual entry', () => {
  const sampled = [
    ...Object.keys({ ...WALL, ...MONOTONIC, ...RANDOM, ...WAITING }),
    'node:crypto.randomFill',
  ];
  const virtual = TABLE.filter(
    ({ kind, path }) => !['refused', 'watched', 'output'].includes(kind) && !/\bclear/.test(path),
  );
  expect(sampled.sort()).toEqual(['Date', ...virtual.map(({ path }) => path)].sort());
});

describe.each(Object.entries(TOOLS))('%s', (name, tool) => {
  it('shows one virtual time on all clocks', () => {
    const seen: { disagreeing: string[]; ms: number }[] = [];
    tool(createProbe(() => seen.push({ disagreeing: listDisagreeing(), ms: Date.now() })));
    expect(seen.flatMap(({ disagreeing }) => disagreeing)).toEqual([]);
    expect(Math.abs(seen[0]!.ms - Date.now())).toBeGreaterThan(60_000);
  });

  it('repeats all random numbers', () => {
    const [first, second] = [1, 2].map(() => {
      let drawn: object | undefined;
      const probe = () => {
        const values = Object.entries(RANDOM).map(([path, draw]) => [path, draw()]);
        drawn ??= values;
      };
      tool(createProbe(probe));
      return drawn;
    });
    expect(first).toHaveLength(Object.keys(RANDOM).length);
    expect(second).toEqual(first);
  });

  it('refuses what it cannot simulate', () => {
    let allowed: string[] | undefined;
    const probe = () => {
      allowed = REFUSED.filter((path) => !throws(() => callEntry(path)));
      if (!throws(() => randomFill(new Uint8Array(1), () => {}))) allowed.push('randomFill');
      queueMicrotask(() => {});
    };
    expect(() => tool(createProbe(probe))).toThrow('calls queueMicrotask()');
    expect(allowed).toEqual([]);
  });

  it('starts no real timer', async () => {
    const [allowed, fired] = [new Set<string>(), new Set<string>()];
    const probe = () => {
      for (const [path, wait] of Object.entries(WAITING))
        if (!throws(() => wait(() => fired.add(path)))) allowed.add(path);
    };
    // The search of paths runs no side effects, so its timers never fire.
    if (name === 'pathsOf') {
      const { report } = pathsOf({ machine: createProbe(probe) });
      expect(report).toMatch(/^Not checked: .* no path fires the timers of setTimeout\(\), /);
    } else {
      expect(() => tool(createProbe(probe))).toThrow('calls setTimeout()');
      expect([...allowed]).toEqual([]);
    }
    await sleep(20);
    expect([...fired]).toEqual([]);
  });
});

describe.each(['sim of a protocol', 'check of a protocol'])('%s', (name) => {
  it('refuses a promise whose callback would run after the verdict', async () => {
    const later = async (self: { send(event: { type: string }): void }) => {
      await null;
      self.send({ type: 'go' });
    };
    expect(() => TOOLS[name]!(createProbe(later))).toThrow('the chart creates a promise');
    await sleep(1);
  });

  class Owners extends Map<string, string> {
    claim(key: string) {
      super.set(key, 'n1');
    }
  }
  const padding = () => Array.from({ length: 40 }, (_, at) => at);
  it.each<[string, () => unknown, (value: never) => unknown]>([
    ['a map that the user has frozen', () => Object.freeze(new Map()), (map: Owners) => map.set('k', 'n1')],
    ['a subclass of Map', () => new Owners([['k', 'n2']]), (owners: Owners) => owners.claim('k')],
    ['a set, through its prototype', () => new Set(), (set) => Set.prototype.add.call(set, 1)],
    ['a frozen date', () => Object.freeze(new Date(0)), (date: Date) => date.setTime(1)],
    [
      'a map within a large value',
      () => [new Owners(), padding()],
      ([owners]: [Owners]) => owners.claim('k'),
    ],
  ])('refuses a change in place of %s', (_, create, change) => {
    type Args = { context: { value: unknown } };
    const run = (actions: unknown) => () =>
      TOOLS[name]!(createMachine({ context: () => ({ value: create() }), on: { go: { actions } } } as never));
    const changeAndDrop = ({ context }: Args) => void change(context.value as never);
    expect(run(changeAndDrop)).toThrow('in its context in place');
    expect(run(assign({ value: changeAndDrop }))).toThrow('in its context in place');
    expect(run(assign({ value: create }))).not.toThrow();
  });

  it('names a real source when the chart is not deterministic', () => {
    let count = 0;
    const read = assign({ text: () => `${readFileSync(import.meta.filename).length} ${count++}` });
    expect(() => TOOLS[name]!(createMachine({ on: { go: { actions: read } } }) as never)).toThrow(
      /not deterministic.*it calls fs\.readFileSync\(\)/,
    );
  });
});

it('pathsOf says that it has checked the invariants with one random number', () => {
  const invariants = { anything: () => true };
  expect(pathsOf({ machine: createProbe(() => Math.random()), invariants }).report).toContain(
    'Not checked: the invariants with other values of Math.random()',
  );
  expect(pathsOf({ machine: createProbe(Boolean), invariants }).report).toBe('');
});

it("refuses a clock in a protocol's property", () => {
  const reading = toProtocol(createProbe(Boolean), () => Temporal.Now.instant().epochMilliseconds > 0);
  expect(() => check(reading)).toThrow(
    'it calls Temporal.Now.instant(), but must depend only on its arguments',
  );
});

it('startTestNode moves all clocks', async () => {
  const seen: { disagreeing: string[]; wallMs: number; uptimeMs: number }[] = [];
  const probe = createProbe(() =>
    seen.push({ disagreeing: listDisagreeing(), wallMs: Date.now(), uptimeMs: performance.now() }),
  );
  const node = await startTestNode({ actors: { probe }, now: 1e12 });
  onTestFinished(node.stop);
  await node.send('probe', 'a', { type: 'go' });
  await node.restart({ outage: 5000 });
  await node.send('probe', 'b', { type: 'go' });
  expect(seen).toEqual([
    { disagreeing: [], wallMs: 1e12, uptimeMs: expect.any(Number) },
    { disagreeing: [], wallMs: 1e12 + 5000, uptimeMs: seen[0]!.uptimeMs + 5000 },
  ]);
});

it('clock-skew shifts all wall clocks of a Node program', () => {
  const directory = mkdtempSync(join(tmpdir(), 'actorum-skew-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const clocks = new WallClocks(directory, ['n1']);
  clocks.set('n1', -1e11);
  // The clock runs, so a sample is tried until it falls into one millisecond.
  const program = `const { WALL } = require(${JSON.stringify(join(import.meta.dirname, '../../core/platform/world/samples.ts'))});
    const agrees = (test) => Array.from({ length: 1000 }).some(() => test(Date.now()));
    JSON.stringify([Date.now(), Object.keys(WALL).filter((path) => !agrees(WALL[path]))])`;
  const env = { ...process.env, ...clocks.variablesOf('n1') };
  const [ms, disagreeing] = JSON.parse(
    execFileSync(process.execPath, ['-p', program], { env, encoding: 'utf8' }),
  );
  expect([Math.round((ms - Date.now()) / 1e9), disagreeing]).toEqual([-100, []]);
});
