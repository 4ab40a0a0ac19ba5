import { expect, it } from 'vitest';
import { createMachine } from 'xstate';
import { protocol, reply } from '../../../src/core/maelstrom/protocol/index.ts';
import { simulate } from '../../../src/main/simulate.ts';
import { assertOk, check } from '../../../src/tools/model-check/index.ts';
import { startTestCluster } from '../../../src/tools/simulator/test-cluster.ts';

const ECHO = { type: 'echo', echo: 'hi' };
const BRIEF = { seeds: 2, nodes: 1, nemesis: 'none', timeLimit: 0.5 };

function echoing(wrong?: string) {
  const node = createMachine({
    on: {
      echo: { actions: reply(({ event }) => ({ type: 'echo_ok', echo: wrong ?? Object(event).echo })) },
      unused: { actions: reply({ type: 'unused_ok' }) },
    },
  });
  return protocol({ node, workload: 'echo', requests: [['n1', ECHO]] });
}

it('simulate returns the verdict of a campaign, after what it has not checked', () => {
  expect(simulate(echoing(), { ...BRIEF, seed: 7 })).toMatch(
    /Not checked:\n.*\n {2}the transition "root: unused"\nOK: no violation in 2 runs \(seeds 7 to 8\); 2 items not checked\.$/,
  );
});

it('simulate throws a failure with its steps and its seed', () => {
  expect(() => simulate(echoing('oops'), BRIEF)).toThrow(
    /^FAILED: .*\(seed 1\).*echo from c\d.*oops.*sim FILE --seed 1/s,
  );
});

it.each([
  [{ seeds: 0 }, '"seeds" is "0"; it takes a whole number'],
  [{ runs: 3 }, 'has no option "runs"'],
  [{ nemesis: 'kill:n9' }, 'n9'],
  [{ nemesis: ['kill', 'flood'] as never }, 'flood'],
])('simulate refuses %j', (options, message) => {
  expect(() => simulate(echoing(), { ...BRIEF, ...options })).toThrow(message);
});

it('assertOk throws the counterexample of a check, and the reason of an unknown verdict', () => {
  assertOk(check(echoing()));
  expect(() => assertOk(check(echoing('oops')))).toThrow(/^does not hold.* 1 +n1 +echo from c1.*oops/s);
  expect(() => assertOk(check(echoing(), { maxStates: 0 }))).toThrow('cut off');
  expect(() => assertOk(echoing() as never)).toThrow('takes the result of check()');
});

it('assertOk throws the explanation of a scripted run', () => {
  const cluster = startTestCluster(echoing('oops'));
  cluster.call('c1', 'n1', ECHO);
  expect(() => assertOk(cluster.finish())).toThrow('oops');
});
