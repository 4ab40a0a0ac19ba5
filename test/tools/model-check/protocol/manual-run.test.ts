import { expect, it } from 'vitest';
import { assign, createMachine } from 'xstate';
import { always, protocol, reply, send } from '../../../../src/core/maelstrom/protocol/index.ts';
import type { ProtocolStep } from '../../../../src/tools/model-check/protocol/counterexample.ts';
import { ManualRuns } from '../../../../src/tools/model-check/protocol/manual-run.ts';

const PINGING = { on: { go: { actions: send('n2', { type: 'ping' }) } } };

/** Takes steps by their labels, and returns the state after them with the labels of its steps. */
function play(config: object, options: object, ...labels: string[]) {
  const node = createMachine(config);
  const definition = protocol({ node, failures: 'none', requests: [['n1', { type: 'go' }]], ...options });
  const runs = new ManualRuns(definition, { nodes: 2 });
  const chosen: ProtocolStep[] = [];
  for (;;) {
    const state = runs.inspect(chosen);
    const offered = state.enabled.map(({ kind, node, event }) => `${kind} ${node} ${event}`);
    const label = labels[chosen.length];
    if (label === undefined) return { ...state, offered, ...runs.record(chosen) };
    expect(offered).toContain(label);
    chosen.push(state.steps[offered.indexOf(label)]!);
  }
}

const GO = 'request n1 go from c1';
const DELIVER = 'deliver n2 ping from n1';
const DROP = 'drop n2 never gets ping from n1';

it.each([
  [{}, [GO], [DELIVER, DROP]],
  [{}, [GO, DELIVER], ['duplicate n2 ping from n1']],
  [{}, [GO, DROP], []],
  [{ lossy: false }, [GO], [DELIVER]],
  [{ duplicating: false }, [GO, DELIVER], []],
  [{ duplicating: false }, [GO, DROP], []],
])('keeps to the network %j after %j', (network, steps, offered) => {
  expect(play(PINGING, { network }, ...steps).offered).toEqual(offered);
});

it('records a dropped message as lost', () => {
  expect(play(PINGING, {}, GO, DROP).records.filter(({ kind }) => kind === 'lost')).toHaveLength(1);
});

it('offers a restart only if the node recovers', () => {
  const after = (failures: string) => play({}, { failures }, 'crash n2 crashes').offered;
  expect(after('crash-recovery')).toContain('crash n2 restarts');
  expect(after('crash-stop').join()).not.toContain('restarts');
});

it('offers the random choices of a start', () => {
  const config = { context: () => ({ isHigh: Math.random() > 0.7 }) };
  const properties = [always('n1 is low', (nodes: object) => !Object(nodes).n1.context.isHigh)];
  const statuses = play(config, {}).offered.map(
    (start) => play(config, { properties }, start).properties[0]!.status,
  );
  expect(statuses.sort()).toEqual(['holds', 'violated']);
});

it("applies the workload's checker", () => {
  const config = { on: { echo: { actions: reply({ type: 'echo_ok', echo: 2 }) } } };
  const options = { workload: 'echo', requests: [['n1', { type: 'echo', echo: 1 }]] };
  const before = play(config, options);
  expect(before.properties).toMatchObject([{ status: 'holds' }]);
  expect(play(config, options, before.offered[0]!).properties).toMatchObject([{ status: 'violated' }]);
});

const fail = () => {
  throw new Error('oops');
};

it.each([
  ['a step throws', { on: { go: { actions: assign(fail) } } }, {}, [GO], 'oops'],
  ['the start throws', { context: fail }, {}, [], 'oops'],
  ['the assumption is false', {}, { assuming: () => false }, [], '"assuming" is false'],
])('ends a run if %s', (_, config, options, steps, problem) => {
  expect(play(config, options, ...steps)).toMatchObject({
    offered: [],
    problems: [expect.stringContaining(problem)],
  });
});

it('goes on if a property throws', () => {
  expect(play({}, { properties: [always('it fails', fail)] })).toMatchObject({
    offered: [GO],
    properties: [{ status: 'throws' }],
    problems: [expect.stringContaining('oops')],
  });
});
