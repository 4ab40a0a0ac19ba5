import assert from 'node:assert/strict';
import {
  listClients,
  type ProtocolDefinition,
  type ScriptedRequest,
} from '../../../../src/core/maelstrom/protocol/definition.ts';
import {
  always,
  type ClusterStatus,
  eventually,
  eventuallyAlways,
  type NodeSnapshots,
  sometimes,
} from '../../../../src/core/maelstrom/protocol/index.ts';
import { check } from '../../../../src/tools/model-check/check.ts';
import {
  ProtocolCheck,
  type ProtocolCheckOptions,
} from '../../../../src/tools/model-check/protocol/check.ts';
import { Combinations } from '../../../../src/tools/model-check/protocol/combinations.ts';
import {
  classifyForFaultFreeRun,
  FaultFreeRun,
  isTransient,
} from '../../../../src/tools/model-check/protocol/fault-free-run.ts';
import type {
  Local,
  ProtocolModel,
  ProtocolWorld,
} from '../../../../src/tools/model-check/protocol/model.ts';
import { isDefaultClient, rootOf } from '../../../../src/tools/model-check/protocol/processes.ts';
import { CutOff } from '../../../../src/tools/model-check/protocol/reactions.ts';
import { ProtocolSearch } from '../../../../src/tools/model-check/protocol/search.ts';
import { SymbolicSearch } from '../../../../src/tools/model-check/protocol/symbolic/search.ts';
import { replay } from '../../../../src/tools/model-check/replay.ts';
import type { ProtocolProperty } from '../../../../src/tools/workloads/user-protocol.ts';
import { listReachableViews } from './brute-force.ts';
import { type generateProtocol, viewOf, viewOfHistory } from './random-protocol.ts';

/** Compares `check` with searches that have no reductions. Each function returns false if the protocol is too large. */

type Generated = ReturnType<typeof generateProtocol>;

const MAX_STATES = 2500;

/** Both searches must reach the same states as the reference, and give minimal counterexamples that replay. */
export function compareSafety(generated: Generated): boolean {
  const reference = listReachableViews(generated, MAX_STATES);
  if (reference === null) return false;
  const { definition, bounds, prng } = generated;
  const expected = [...reference.views];
  const searches: ProtocolCheckOptions[] = [{ ...optionsOf(generated), edgesPerMove: 0 }];
  // The count leaves out the check of recovery, for which the explicit search alone tells late messages from lost ones.
  const { model } = new ProtocolCheck({ ...definition, workload: null }, bounds);
  if (SymbolicSearch.supports(model)) {
    searches.push({ ...bounds, batch: 1, edgesPerMove: Number.POSITIVE_INFINITY });
    const reachable = new SymbolicSearch(model, Number.POSITIVE_INFINITY, () => {}).advance(
      Number.POSITIVE_INFINITY,
    );
    assert.equal(reachable?.countStates(), countWorlds(model));
  }
  for (const options of searches) {
    const reached = new Set<string>();
    const collect = always('collect', (nodes: NodeSnapshots, status: ClusterStatus) =>
      Boolean(reached.add(viewAll(generated, nodes, status))),
    );
    assert.equal(check(having(generated, collect), options).verdict, 'holds');
    assert.deepEqual([...reached].sort(), expected.toSorted());
    const reaching = having(generated, sometimes('some view', isView(generated, prng.pick(expected))));
    assert.equal(check(reaching, options).verdict, 'holds');
    if (definition.workload !== null) {
      const { property } = check(withoutUniqueIds(generated), options);
      assert.equal(property, reference.repeatsValue ? 'the ids are unique' : null);
    }

    const isLast = isView(generated, expected.at(-1)!);
    const unsafe = having(
      generated,
      always('not the last view', (nodes, status) => !isLast(nodes, status)),
    );
    const { trace } = check(unsafe, options);
    assert.equal(replay(unsafe, trace, bounds), 'not the last view');
    for (const [index, { event }] of trace.entries())
      if (event.type !== 'actorum.start')
        assert.equal(replay(unsafe, trace.toSpliced(index, 1), bounds), null);
  }
  if (reference.quietViews !== null)
    assert.deepEqual(listQuietViews(generated).sort(), [...reference.quietViews].sort());
  return true;
}

/** The verdict on liveness must be that of a fault-free run from every single state. */
export function compareLiveness(generated: Generated): boolean {
  const { seed } = generated;
  const field = seed % 3 === 0 ? 'x' : 'y';
  const sum = Math.floor(seed / 6) % 3;
  const goal: ProtocolProperty = (seed % 2 === 0 ? eventually : eventuallyAlways)(
    'the goal',
    (nodes) => Object.values(nodes).filter(({ context }) => context[field] === 1).length !== sum,
  );
  const search = new ProtocolCheck(having(generated, goal), {
    ...optionsOf(generated),
    maxStates: MAX_STATES,
  });
  const { type } = search.run();
  // Some random protocols have endless states, or multiply their messages.
  const misses = type === 'cut off' ? null : unlessCutOff(() => missesGoal(search.model, goal));
  if (misses !== null) assert.equal(type, misses ? 'counterexample' : 'holds');
  return misses !== null;
}

/** Small protocols would otherwise end in the first batch, before decoupling begins. */
function optionsOf({ bounds, seed }: Generated): ProtocolCheckOptions {
  return { ...bounds, batch: seed % 4 === 0 ? 1_000_000 : 1 };
}

function having({ definition }: Generated, property: ProtocolProperty) {
  return { ...definition, properties: [property] };
}

/** The same protocol with the field x of a node as each new id. */
function withoutUniqueIds({ definition }: Generated): ProtocolDefinition {
  const requests = listClients(definition).map((own) =>
    own.map(([node, body]): ScriptedRequest => [node, 'id' in body ? { type: body.type } : body]),
  );
  return { ...definition, requests };
}

function viewAll({ extras }: Generated, nodes: NodeSnapshots, status: ClusterStatus): string {
  const view = Object.entries(nodes)
    .map(([id, snapshot]) => viewOf(snapshot) + status.down.includes(id))
    .join(' ');
  return extras.history ? `${view}|${viewOfHistory(status.history)}` : view;
}

/** Tests for one view. It reads a field only if all earlier ones match, so the checker learns of some fields late. */
function isView(generated: Generated, view: string) {
  const wanted = view
    .replace(/\|.*/, '')
    .split(' ')
    .map((part) => JSON.parse(part.replace(/\w+$/, '')));
  return (nodes: NodeSnapshots, status: ClusterStatus) =>
    Object.values(nodes).every(({ value }, i) => JSON.stringify(value) === JSON.stringify(wanted[i][0])) &&
    Object.values(nodes).every(({ context }, i) => context.x === wanted[i][1]) &&
    viewAll(generated, nodes, status) === view;
}

/**
 * The views in which no message is in flight and no restart is pending. Liveness depends on them, and they show which messages
 * a crash or the network can lose, while the other views cannot tell a lost message from a late one.
 */
function listQuietViews(generated: Generated): string[] {
  const goal = eventually('anything', () => true);
  const finished = new ProtocolCheck(having(generated, goal), generated.bounds);
  finished.run();
  const search = new ProtocolSearch(finished.model, true);
  while (!search.isComplete) search.advance();
  const nameQuiet = ({ state, isDown, queue }: Local) => {
    const { model } = finished;
    if (isDown && model.recovers(state.process)) return null;
    if (queue.some(({ src }) => !isDefaultClient(model.reactions.cluster, src))) return null;
    return state.process >= generated.nodes.length ? '' : viewOf(rootOf(state)) + isDown;
  };
  const combinations = new Combinations(nameQuiet);
  const views = new Set<string>();
  for (const { leaves } of search.states.filter(({ isOutside }) => !isOutside)) {
    const sets = leaves.map(({ locals }) => locals);
    combinations.find(sets, { id: 0 }, (locals) => !views.add(locals.map(nameQuiet).join(' ').trim()));
  }
  return [...views];
}

/** Counts the states of a model one by one, with all messages in flight. Whether these are orphans makes no difference. */
function countWorlds(model: ProtocolModel): number {
  const worlds = new Map<string, ProtocolWorld>();
  const add = (world: ProtocolWorld) =>
    worlds.set(`${world.locals.map(({ id }) => id)} ${world.shared.id}`, world);
  for (const { world } of model.listBeginnings()) add(world);
  const names = new Set<string>();
  for (const world of worlds.values()) {
    const parts = world.locals.map(({ state, zone, timeoutsLeft, isDown, queue }) => [
      [state.id, zone, timeoutsLeft, isDown],
      // The symbolic search forgets the later requests for a node that stays down.
      queue.filter(({ body }) => !isDown || body.msg_id === 1).map(({ id }) => id),
    ]);
    names.add(JSON.stringify([parts, world.shared.id]));
    const transitions = world.locals.flatMap((local) => model.listTransitions(local, []));
    for (const next of transitions.flatMap((one) => model.apply(world, one) ?? [])) add(next);
  }
  return names.size;
}

/** Simulates a fault-free run from every single state of the cluster. Null if there are too many. */
function missesGoal(model: ProtocolModel, goal: ProtocolProperty): boolean | null {
  const stopsAtGoal = isTransient(model.reactions, goal);
  const worlds = new Map<string, ProtocolWorld>(
    [...model.listBeginnings()].map(({ world }, i) => [`${i}`, world]),
  );
  for (const world of worlds.values()) {
    if (worlds.size > MAX_STATES) return null;
    const run = new FaultFreeRun(model, goal, world.locals, null);
    if (model.limits.constraint?.holdsIn(world.locals) === false || (stopsAtGoal && run.holds)) continue;
    if (
      world.locals.every((local) => classifyForFaultFreeRun(model, local) !== null) &&
      run.simulate() !== null
    )
      return true;
    for (const [index, local] of world.locals.entries()) {
      const inbox = [...world.duplicable].filter(({ dest }) => model.indexOf(dest) === index);
      for (const next of model
        .listTransitions(local, inbox)
        .flatMap((one) => model.apply(world, one) ?? [])) {
        const messages = [...next.duplicable].map(({ id }) => id).sort();
        worlds.set(`${next.locals.map(({ id }) => id)} ${next.shared.id} ${messages}`, next);
      }
    }
  }
  return false;
}

function unlessCutOff<T>(search: () => T): T | null {
  try {
    return search();
  } catch (error) {
    if (error instanceof CutOff) return null;
    throw error;
  }
}
