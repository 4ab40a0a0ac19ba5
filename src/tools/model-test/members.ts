import type { ProtocolDefinition } from '../../core/maelstrom/protocol/definition.ts';
import { assignRoles, roleOf } from '../../core/maelstrom/protocol/roles.ts';
import type { SearchModel } from '../paths/model.ts';
import {
  CLIENT,
  createNodeModels,
  listNodes,
  type ProtocolModel,
  resolveNode,
} from '../paths/protocol-model.ts';
import { createMachineRunner, isOpen } from '../paths/runner.ts';
import { ClusterClients } from './cluster-clients.ts';
import { runCluster } from './cluster-run.ts';
import { type AnyHarness, type SplitOptions, toTestModel } from './options.ts';
import type { Subject, TestPath } from './test-path.ts';

/** Chooses the nodes and clients of a protocol that a test compares, and the paths of each. */

/** A machine, or one node or client of a protocol. */
export type Member = {
  readonly model: SearchModel;
  readonly harness: AnyHarness;
  /** The limits of its tours, as `planTours` takes them. Null if it has only `runs`. */
  readonly tours: { readonly maxSteps: number | undefined; readonly usualSteps?: number } | null;
  /** Its paths in the runs of a simulated cluster. */
  readonly runs: readonly TestPath[];
  /** Whether the test has added it. It then gets requests that were meant for another node, so its chart may throw. */
  readonly isAdded: boolean;
};

export type TestPlan = {
  /** The members by the name of their chart: a role, `client`, or null if it needs no name. */
  readonly charts: Map<string | null, Member[]>;
  /** Entries of `uncovered`. */
  readonly leftOut: readonly string[];
};

/** Without `maxSteps`, the runs of the cluster get so many steps, and the tours of the first node at least so many. */
const USUAL_STEPS = { runs: 2400, tours: 400 };
/** The search of an added member serves only its basic goals. */
const ADDED_MAX_STATES = 200;

/** @throws TypeError for a wrong option */
export function planMachineTest(split: SplitOptions): TestPlan {
  const { harness } = split;
  const member = {
    model: toTestModel(split),
    harness,
    tours: { maxSteps: harness.maxSteps },
    runs: [],
    isAdded: false,
  };
  return { charts: new Map([[null, [member]]]), leftOut: [] };
}

/** @throws TypeError for a wrong option */
export function planProtocolTest({ examples, harness, canSend }: SplitOptions): TestPlan {
  const { protocol, node, ...options } = examples as ProtocolModel;
  const nodes = listNodes(protocol);
  const mine = harness.implementation && 'kind' in harness.implementation ? harness.implementation : null;
  const isFree = !options.inputs && !options.fromState && isOpen(options as SearchModel);
  const testsAll = node === undefined && mine !== null && isFree;
  const first = testsAll ? nodes[0]! : resolveNode(protocol, node);
  const isTested = (name: string) =>
    name === first || (testsAll && (nodes.includes(name) || mine.client !== null));
  const chartOf = (name: string) =>
    nodes.includes(name) ? roleOf(protocol.roles, nodes, name).name : 'client';
  const clients = new ClusterClients(protocol, nodes);
  const createModel = createNodeModels(protocol, isFree ? clients.drawExamples() : []);

  const known = new Map<string, Subject & { readonly harness: AnyHarness }>();
  const describe = (name: string) =>
    known.getOrInsertComputed(name, () => {
      // The options describe the chart of the first node.
      const hasOptions = isTested(name) && chartOf(name) === chartOf(first);
      const limits = name === first ? {} : { maxStates: options.maxStates ?? ADDED_MAX_STATES };
      const model: SearchModel = {
        ...createModel(name, { ...(hasOptions && options), ...limits }),
        ...(hasOptions && { canSend }),
        ...(testsAll && { node: name }),
        keepsSteps: true,
      };
      return {
        model,
        runner: createMachineRunner(model),
        harness: hasOptions ? harness : { implementation: mine! },
      };
    });

  const durable = nodes.filter((name) => isRestarted(protocol, nodes, name));
  const restartable = durable.filter((name) => mine !== null || !isTested(name));
  const subjectOf = (name: string) => (nodes.includes(name) || protocol.client ? describe(name) : null);
  const { maxSteps } = harness;
  const runSteps = isFree ? (maxSteps === undefined ? USUAL_STEPS.runs : Math.floor(maxSteps / 2)) : 0;
  const { paths, leftOut } = runCluster({ ...protocol, nodes, restartable, clients, subjectOf }, runSteps);

  const typical = listTypical(protocol, nodes);
  const toured = [...new Set([first, ...typical])].filter(isTested);
  const share = maxSteps === undefined ? undefined : Math.floor((maxSteps - runSteps) / toured.length);
  const charts: TestPlan['charts'] = new Map();
  for (const name of new Set([...toured, ...paths.keys().filter(isTested)])) {
    const usualSteps = name !== first ? { usualSteps: 0 } : isFree ? { usualSteps: USUAL_STEPS.tours } : {};
    const tours = toured.includes(name) ? { maxSteps: share, ...usualSteps } : null;
    const member = { ...describe(name), tours, runs: paths.get(name) ?? [], isAdded: name !== first };
    charts.getOrInsert(testsAll ? chartOf(name) : null, []).push(member);
  }
  const untested = node === undefined ? typical.filter((name) => !isTested(name)) : [];
  const unrestarted = isFree && durable.includes(first) && mine === null;
  return {
    charts,
    leftOut: [
      ...untested.map((name) => `node ${name}, which needs a test with \`node: '${name}'\``),
      ...(unrestarted ? [`a restart of ${first}, which needs a protocol as \`implementation\``] : []),
      ...listUnassumed(protocol, mine),
      ...leftOut,
    ],
  };
}

/** The first two nodes of each role, because the first is often special, and the client chart. */
function listTypical({ roles, client }: ProtocolDefinition, nodes: readonly string[]): string[] {
  return [
    ...assignRoles(roles, nodes).flatMap(({ members }) => members.slice(0, 2)),
    ...(client ? [CLIENT] : []),
  ];
}

/** A node that agrees with the protocol may still be wrong on a network that the protocol rules out. */
function listUnassumed({ network }: ProtocolDefinition, mine: ProtocolDefinition | null): string[] {
  const isWorse = {
    lossy: mine?.network.lossy && !network.lossy,
    duplicating: mine?.network.duplicating && !network.duplicating,
    'not ordered': mine?.network.ordered === false && network.ordered,
    'not synchronous': mine?.network.synchronous === false && network.synchronous,
  };
  return Object.entries(isWorse).flatMap(([name, isLeftOut]) =>
    isLeftOut ? [`a network that is ${name}, which only the implementation's \`network\` allows`] : [],
  );
}

function isRestarted({ roles }: ProtocolDefinition, nodes: readonly string[], name: string): boolean {
  const { durable, failures } = roleOf(roles, nodes, name);
  return durable.length > 0 && failures === 'crash-recovery';
}
