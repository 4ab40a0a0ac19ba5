import { range } from 'd3-array';
import { describe, expect, it } from 'vitest';
import { type AnyStateMachine, assign, createMachine, sendTo, spawnChild, stopChild } from 'xstate';
import {
  always,
  eventually,
  type ProtocolOptions,
  protocol,
  send,
} from '../../../src/core/maelstrom/protocol/index.ts';
import { NodeActor } from '../../../src/core/maelstrom/protocol/node-actor.ts';
import { CHECK_STEP_MS, type StepRecord, type TraceRecord } from '../../../src/core/trace/format.ts';
import { Tracer } from '../../../src/core/trace/tracer.ts';
import { ProtocolCheck } from '../../../src/tools/model-check/protocol/check.ts';
import { recordTrace } from '../../../src/tools/model-check/protocol/counterexample.ts';
import { timerText } from '../../../src/tools/ui/inspect/page/labels.ts';
import { Recording } from '../../../src/tools/ui/inspect/page/recording.ts';
import { describeRecord } from '../../../src/tools/ui/inspect/page/records.ts';

/** Starts a node, and sends it messages of these types. */
function trace(node: AnyStateMachine, ...types: string[]) {
  const records: TraceRecord[] = [];
  const tracer = new Tracer(
    (record) => records.push(record) > 0,
    () => 0,
  );
  const actor = new NodeActor(protocol({ node, workload: 'echo' }), { isStrict: true });
  const steps = [
    actor.step({ type: 'start', input: { id: 'n1', nodes: ['n1'], stored: {} }, lastCallId: 0 }),
    ...types.map((type) => actor.step({ type: 'message', src: 'c1', body: { type } })),
  ];
  for (const transition of steps.flatMap(({ transitions }) => transitions)) tracer.step('n1', transition);
  const recording = new Recording();
  for (const record of records) recording.append(record);
  const { world } = recording;
  return {
    shown: describeRecord(records.at(-1)!, recording).slice(0, 3).join('  '),
    timers: world.nodes.get('n1')?.timers?.map(timerText),
    last: records.at(-1) as StepRecord,
    actors: Object.fromEntries(world.nodes.get('n1')?.actors ?? []),
  };
}

describe('the viewer', () => {
  const node = createMachine({
    context: { votes: ['n1'], log: range(500) },
    initial: 'idle',
    states: {
      idle: { on: { ask: 'asking' } },
      asking: { entry: send('n1', { type: 'poll' }), after: { 100: 'idle' } },
    },
    on: {
      vote: { target: '.idle', actions: assign({ votes: ['n1', 'n2'] }) },
      add: { actions: assign({ log: range(501) }) },
    },
  });

  it.each([
    ['ask', 'asking · sends poll to n1'],
    ['vote', 'votes=["n1", "n2"] · sends nothing'],
    ['add', 'log[500]=500 · sends nothing'],
    ['other', 'IGNORED'],
  ])('describes the step of "%s" in the words of the terminal', (type, results) => {
    expect(trace(node, type).shown).toBe(`n1  ${type} from c1  ${results}`);
  });

  it('knows the running timers of a node', () => {
    expect([trace(node, 'ask').timers, trace(node, 'ask', 'vote').timers]).toEqual([['after 100 ms'], []]);
  });
});

describe('the trace of a protocol', () => {
  const list: unknown[] = range(500).map((term) => ({ term, votes: range(20) }));
  const record = Object.fromEntries(list.map((item, index) => [`k${index}`, item]));
  const map = new Map(Object.entries(record));

  it.each<[string, unknown, unknown, string[]]>([
    ['the end of a list', list, [...list, 'new'], ['500']],
    ['the front of a list', list, ['new', ...list], ['0']],
    ['an insertion into a list', list, list.toSpliced(200, 0, 'new'), ['200']],
    ['a Set', new Set(list), new Set(list).add('new'), ['500']],
    ['a Map', map, new Map(map).set('k200', 'new'), ['k200']],
    ['a deep copy of a record', record, structuredClone({ ...record, k200: 'new' }), ['k200']],
    ['a nested list', { a: list, b: list }, { a: list.with(200, 'new'), b: list }, ['a', '200']],
  ])('keeps a change in %s', (_, before, after, path) => {
    const node = createMachine({
      context: { data: before },
      on: { go: { actions: assign({ data: () => after }) } },
    });
    const { changed, edits } = trace(node, 'go').last;
    expect(edits).toMatchObject([{ path: ['data', ...path], to: 'new' }]);
    expect(JSON.stringify(changed)).toContain('"new"');
    expect(JSON.stringify(changed).length).toBeLessThan(2000);
  });

  const child = createMachine({
    invoke: { id: 'inner', src: createMachine({}) },
    initial: 'working',
    states: {
      working: { on: { finish: 'done', fail: { guard: () => JSON.parse('') } } },
      done: { type: 'final' },
    },
  });
  const parent = createMachine({
    context: ({ spawn }) => ({ ref: spawn(child, { id: 'child' }) }),
    on: {
      stop: { actions: stopChild('child') },
      finish: { actions: sendTo('child', { type: 'finish' }) },
      fail: { actions: sendTo('child', { type: 'fail' }) },
      'xstate.error.actor.child': { actions: () => {} },
    },
  });

  it('gives each anonymous machine a chart of its own, and names an actor in a context', () => {
    const { actors } = trace(parent);
    expect(Object.keys(actors)).toEqual(['node', 'node/child', 'node/child/inner']);
    expect(new Set(Object.values(actors).map(({ chart }) => chart)).size).toBe(3);
    expect(actors.node?.context).toEqual({ ref: 'actor child' });
  });

  it.each(['stop', 'finish', 'fail'])('removes a child after "%s"', (type) => {
    expect(Object.keys(trace(parent, type).actors)).not.toContain('node/child');
  });

  it.each([true, false])('records whether an event was ignored, if its guard is %s', (holds) => {
    const node = createMachine({ on: { go: { guard: () => holds, actions: () => {} } } });
    expect(trace(node, 'go').last.ignored ?? false).toBe(!holds);
  });

  it('keeps a root in its final state', () => {
    expect(trace(child, 'finish').actors).toEqual({ node: expect.objectContaining({ state: 'done' }) });
  });

  it('keeps the root and the latest of many children', () => {
    const { actors } = trace(
      createMachine({ entry: range(300).map((id) => spawnChild(child, { id: `${id}` })) }),
    );
    expect(Object.keys(actors)).toHaveLength(200);
    expect(Object.keys(actors)).toEqual(expect.arrayContaining(['node', 'node/299']));
  });
});

describe('the trace of a counterexample', () => {
  /** Each record after the start, with the number of its step. A client sends "go" to n1. */
  function record(config: object, options: Partial<ProtocolOptions<AnyStateMachine>>, crashes = 0): string[] {
    const node: AnyStateMachine = createMachine({ context: { count: 0 }, ...config });
    const search = new ProtocolCheck(protocol({ node, requests: [['n1', { type: 'go' }]], ...options }), {
      nodes: 2,
      crashes,
    });
    const conclusion = search.run();
    if (conclusion.type !== 'counterexample') throw new Error(`the check ended with "${conclusion.type}"`);
    const records: TraceRecord[] = [];
    recordTrace(search.model, conclusion.counterexample, 'violated', (one) => records.push(one) > 0);
    return records
      .filter(({ t }) => t > 0)
      .map((one) => `${Math.floor(one.t / CHECK_STEP_MS)} ${summarize(one)}`);
  }

  function summarize(one: TraceRecord): string {
    if (one.kind === 'step')
      return `${one.node} ${one.event.type}${one.changed ? ` ${one.changed.count}` : ''}`;
    return 'text' in one ? one.text : `${one.kind} #${'id' in one && one.id}`;
  }

  const sendPing = send('n2', { type: 'ping' });
  const on = {
    go: { actions: sendPing },
    ping: { actions: assign({ count: ({ context }) => context.count + 1 }) },
  };
  const staysBelow = (limit: number): ProtocolOptions<AnyStateMachine>['properties'] & object => [
    always('few', ({ n2 }) => n2?.context.count < limit),
  ];

  it('distinguishes a duplicate from an equal message', () => {
    const lines = record(
      { on: { ...on, go: { actions: [sendPing, sendPing] } } },
      { properties: staysBelow(3) },
    );
    expect(lines.slice(5)).toEqual([
      '2 receive #2',
      '2 n2 ping 1',
      '3 receive #3',
      '3 n2 ping 2',
      '4 receive #3',
      '4 n2 ping 3',
      '4 violated',
    ]);
  });

  it('replays a random choice, and shows its value', () => {
    const ping = { actions: assign({ count: () => Math.random() }) };
    expect(record({ on: { ...on, ping } }, { properties: staysBelow(0.9) }).slice(-3)).toEqual([
      '2 Math.random() returns 0.9999 at n2.',
      '2 n2 ping 0.9999',
      '2 violated',
    ]);
  });

  it('loses a message that another one has overtaken on an ordered link', () => {
    const go = { actions: [send('n2', { type: 'close' }), sendPing] };
    const close = { actions: assign({ count: -9 }) };
    const lines = record(
      { on: { ...on, go, close } },
      { properties: staysBelow(1), network: { ordered: true } },
    );
    expect(lines.slice(-4)).toEqual(['2 receive #3', '2 n2 ping 1', '2 lost #2', '2 violated']);
  });

  it('shows the lost message, the end of the faults, and the loop', () => {
    const states = { waiting: { after: { 50: { target: 'waiting', reenter: true } } } };
    const lines = record(
      { on, initial: 'waiting', states },
      {
        properties: [eventually('pinged', ({ n2 }) => n2?.context.count > 0)],
        network: { duplicating: false },
      },
    );
    expect(lines.join('\n')).toMatch(
      /1 lost #2\n1 The faults end.*The loop begins.\n\d n1 xstate.after.*repeats forever.\n\d violated$/s,
    );
  });

  it('restarts a crashed node', () => {
    const properties: ProtocolOptions<AnyStateMachine>['properties'] = [
      always('remembers', ({ n1, n2 }) => n1?.context.count > 0 || n2?.context.count === 0),
    ];
    const lines = record(
      { on: { ...on, go: { actions: [sendPing, assign({ count: 1 })] } } },
      { properties, network: { duplicating: false } },
      1,
    );
    expect(lines.join()).toMatch(/(\d) n1 crashes,\1 n1 restarts,\1 n1 xstate.init/);
  });

  it('ends with the error of a chart', () => {
    const lines = record({ on: { go: { actions: () => JSON.parse('') } } }, { properties: staysBelow(1) });
    expect(lines.at(-2)).toMatch(/^1 n1, .* on event "go": the chart throws/);
  });
});
