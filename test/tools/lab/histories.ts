import * as fc from 'fast-check';
import { gather, type Script, type ScriptStep } from '../../../src/tools/lab/script.ts';
import type { Story } from '../../../src/tools/lab/story.ts';
import type { StrategySettings } from '../../../src/tools/lab/strategies/strategy.ts';

/** Random histories of one key, and their expected result by the definition of happens-before. */

export const SETTINGS: StrategySettings = { maxDriftMs: 1000, maxEntries: 2, uncertaintyMs: 0 };

export const NODES = ['n1', 'n2', 'n3'];
const CLIENTS = ['a', 'b', 'c', 'd'];
const PACE_MS = 10;
const LATENCY_MS = 15;

type Action =
  | { readonly type: 'write' | 'delete' | 'read'; readonly node: string; readonly client: string }
  | { readonly type: 'send'; readonly from: string; readonly to: string };

const node = fc.constantFrom(...NODES);
const client = fc.constantFrom(...CLIENTS);
const action: fc.Arbitrary<Action> = fc.oneof(
  { weight: 5, arbitrary: fc.record({ type: fc.constant('write' as const), node, client }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant('delete' as const), node, client }) },
  { weight: 4, arbitrary: fc.record({ type: fc.constant('read' as const), node, client }) },
  { weight: 4, arbitrary: fc.record({ type: fc.constant('send' as const), from: node, to: node }) },
);

/**
 * Clients write, delete and read at any node, and replicas sometimes exchange their state. At the end, all of
 * them do.
 */
export const histories: fc.Arbitrary<Script> = fc.array(action, { maxLength: 40 }).map(scriptOf);

/** The operations in order, `PACE_MS` apart. A message may arrive after the next operation. */
export function scriptOf(actions: readonly Action[]): Script {
  const steps = actions
    .filter((one) => one.type !== 'send' || one.from !== one.to)
    .map((one, i) => stepOf(one, i + 1));
  const settledMs = (actions.length + 10) * PACE_MS;
  return {
    nodes: NODES,
    skewMs: {},
    latencyMs: LATENCY_MS,
    steps: [...steps, ...gather(NODES, settledMs, LATENCY_MS)],
  };
}

function stepOf(one: Action, number: number): ScriptStep {
  const atMs = number * PACE_MS;
  switch (one.type) {
    case 'write':
      return { ...one, type: 'write', atMs, id: `w${number}` };
    case 'delete':
      return { ...one, type: 'write', atMs, id: `d${number}`, deletes: true };
    case 'read':
      return { ...one, type: 'read', atMs };
    case 'send':
      return { ...one, atMs };
  }
}

/** The expected versions: all writes that no later write has replaced. Uses only the events. */
export function leftBy({ events }: Story): string[] {
  const pasts = pastsOf(events);
  const replaced = new Set([...pasts.values()].flatMap((past) => [...past]));
  return [...pasts.keys()].filter((id) => id.startsWith('w') && !replaced.has(id)).sort();
}

/**
 * For each write, all writes that its client had seen, directly or indirectly. Follows the dependencies of
 * every write backwards.
 */
export function pastsOf(events: Story['events']): ReadonlyMap<string, ReadonlySet<string>> {
  const seen = new Map<string, Set<string>>();
  const direct = new Map<string, readonly string[]>();
  for (const { action, versions } of events) {
    if (action.type === 'read') {
      const known = seen.get(action.client) ?? new Set();
      for (const { id } of versions) known.add(id);
      seen.set(action.client, known);
    }
    if (action.type === 'write' || action.type === 'delete') {
      const known = seen.get(action.client) ?? new Set();
      direct.set(action.id, [...known]);
      seen.set(action.client, known.add(action.id));
    }
  }
  return new Map([...direct.keys()].map((id) => [id, reachable(direct, id)]));
}

function reachable(direct: ReadonlyMap<string, readonly string[]>, from: string): ReadonlySet<string> {
  const found = new Set<string>();
  const open = [...(direct.get(from) ?? [])];
  for (let id = open.pop(); id !== undefined; id = open.pop()) {
    if (found.has(id)) continue;
    found.add(id);
    open.push(...(direct.get(id) ?? []));
  }
  return found;
}

/** The versions at a replica at the end, ordered by name. */
export function shownBy({ shown }: Story, name = 'n1'): string[] {
  return (shown[name] ?? []).map(({ id }) => id).sort();
}
