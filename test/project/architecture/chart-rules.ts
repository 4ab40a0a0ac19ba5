import type { AnyStateMachine, AnyStateNode, AnyTransitionDefinition } from 'xstate';

/** Checks the rules "Standard XState" and "Two kinds of action" for a chart. */

/** A violation in a chart. `name` is the state, action or guard to search for in its file. */
export type ChartFault = { readonly rule: string; readonly name: string; readonly text: string };

const STANDARD = 'Standard XState';
const TWO_KINDS = 'Two kinds of action';

/** Features that do not work with restored snapshots, generated paths or drawings. */
const FORBIDDEN_KEYS = ['invoke', 'after', 'delimiter', 'onDone'];

export function chartFaults(machine: AnyStateMachine): ChartFault[] {
  return [
    ...configFaults(machine),
    ...nameFaults(machine),
    ...kindFaults(machine),
    ...nodesOf(machine.root).flatMap((node) => stateFaults(machine, node)),
  ];
}

type Fields = { readonly [name: string]: unknown };

/** The config is JSON except for `context`, so that it can be drawn, stored and used by any XState tool. */
function configFaults(machine: AnyStateMachine): ChartFault[] {
  const { context: _, schemas: __, ...config } = machine.config as Fields;
  const faults = jsonFaults(config, machine.id, 'config');
  const hasId = typeof machine.config.id === 'string' && machine.config.id !== '';
  if (!hasId) faults.push({ rule: STANDARD, name: 'createMachine', text: 'a chart has an id' });
  return faults;
}

function jsonFaults(value: unknown, name: string, path: string): ChartFault[] {
  if (value === null || ['string', 'number', 'boolean'].includes(typeof value)) return [];
  const isPlain = Array.isArray(value) || Object.getPrototypeOf(value ?? 0) === Object.prototype;
  if (typeof value !== 'object' || !isPlain) {
    const text = `${path} is ${typeof value === 'function' ? 'an inline function' : 'not JSON'}: name it in setup`;
    return [{ rule: STANDARD, name, text }];
  }
  return Object.entries(value).flatMap(([key, part]) => {
    const below = jsonFaults(part, Array.isArray(value) ? name : key, `${path}.${key}`);
    const isState = path.endsWith('.states');
    if (isState || !FORBIDDEN_KEYS.includes(key)) return below;
    const text = `${path} uses ${key}: use effects for timers and other work, which answer with events`;
    return [...below, { rule: STANDARD, name: key, text }];
  });
}

type Named = string | { readonly type: string };

function nameOf(action: unknown): string {
  return typeof action === 'string' ? action : String((action as { type?: unknown }).type);
}

/** The names in the config are the same as those in `setup`. */
function nameFaults(machine: AnyStateMachine): ChartFault[] {
  const used = { actions: new Set<string>(), guards: new Set<string>() };
  for (const node of nodesOf(machine.root)) {
    for (const action of [...node.entry, ...node.exit, ...node.initial.actions])
      used.actions.add(nameOf(action));
    for (const transition of transitionsOf(node)) {
      for (const action of transition.actions) used.actions.add(nameOf(action));
      if (transition.guard !== undefined) used.guards.add(nameOf(transition.guard));
    }
  }
  return (['actions', 'guards'] as const).flatMap((kind) => {
    const inSetup = Object.keys(machine.implementations[kind]);
    const missing = [...used[kind]].filter((name) => !inSetup.includes(name));
    const idle = inSetup.filter((name) => !used[kind].has(name));
    return [
      ...missing.map((name) => ({
        rule: STANDARD,
        name,
        text: `"${name}" is missing in the ${kind} of setup`,
      })),
      ...idle.map((name) => ({
        rule: STANDARD,
        name,
        text: `"${name}" in the ${kind} of setup is never used`,
      })),
    ];
  });
}

function actionType(machine: AnyStateMachine, name: string): unknown {
  return (machine.implementations.actions[name] as { type?: unknown } | undefined)?.type;
}

/** Every action either updates the context or emits effects, as in `machines/chart.ts`. */
function kindFaults(machine: AnyStateMachine): ChartFault[] {
  return Object.keys(machine.implementations.actions)
    .filter((name) => !['xstate.assign', 'xstate.enqueueActions'].includes(String(actionType(machine, name))))
    .map((name) => ({ rule: TWO_KINDS, name, text: `"${name}" must be created by update() or effects()` }));
}

function stateFaults(machine: AnyStateMachine, node: AnyStateNode): ChartFault[] {
  const faults: ChartFault[] = [];
  const fault = (rule: string, text: string, name = node.key) => faults.push({ rule, name, text });
  const path = node.path.join('.') || machine.id;

  if (node.parent !== undefined && !node.description) fault(STANDARD, `the state ${path} has no description`);
  if (node.type === 'history') fault(STANDARD, `${path} is a history state: a restored snapshot loses it`);
  if (regionsWithAlways(node) > 1)
    fault(STANDARD, `more than one region of ${path} has eventless transitions`);
  for (const [event, candidates] of candidatesOf(node)) {
    const wildcard = event === '*' || event.endsWith('.*');
    // Versions of XState disagree on whether a wildcard handles an event whose own guards all fail.
    const mayFail = [...candidatesOf(node)].find(([, list]) => list.at(-1)?.guard !== undefined)?.[0];
    if (wildcard && mayFail !== undefined) {
      fault(
        STANDARD,
        `${path} has a wildcard, so its handler of ${mayFail} needs a last transition without a guard`,
      );
    }
    if (candidates.slice(0, -1).some(({ guard }) => guard === undefined)) {
      fault(
        STANDARD,
        `in ${path}, the transitions on ${event || 'always'} after one without a guard are never taken`,
      );
    }
    for (const transition of candidates) {
      const updates = updatesOf(machine, transition);
      if (updates <= 1) continue;
      fault(
        TWO_KINDS,
        `in ${path}, a transition on ${event || 'always'} makes ${updates} updates; one is allowed`,
      );
    }
  }
  return faults;
}

function nodesOf(node: AnyStateNode): AnyStateNode[] {
  return [node, ...Object.values(node.states).flatMap(nodesOf)];
}

/** The transitions for each event. Those of `always` have an empty name. */
function candidatesOf(node: AnyStateNode): Map<string, readonly AnyTransitionDefinition[]> {
  const all = new Map<string, readonly AnyTransitionDefinition[]>(node.transitions);
  if (node.always !== undefined) all.set('', node.always);
  return all;
}

function transitionsOf(node: AnyStateNode): AnyTransitionDefinition[] {
  return [...candidatesOf(node).values()].flat();
}

function regionsWithAlways(node: AnyStateNode): number {
  if (node.type !== 'parallel') return 0;
  return Object.values(node.states).filter((region) =>
    nodesOf(region).some(({ always }) => (always ?? []).length > 0),
  ).length;
}

/** The maximum number of updates in one transition, including exit and entry actions. */
function updatesOf(
  machine: AnyStateMachine,
  { source, target, actions, reenter }: AnyTransitionDefinition,
): number {
  const count = (list: readonly unknown[]) =>
    list.filter((action) => actionType(machine, nameOf(action as Named)) === 'xstate.assign').length;
  const own = count(actions);
  if (target === undefined) return own;

  const isInner = !reenter && target.every((state) => state !== source && lineOf(state).includes(source));
  const domain = isInner ? source : commonAncestor(source, target);
  const left = isInner
    ? worst(Object.values(source.states), source, (state) => count(state.exit))
    : lineOf(source)
        .filter((state) => lineOf(state).includes(domain) && state !== domain)
        .reduce((sum, state) => sum + count(state.exit), 0) +
      worst(Object.values(source.states), source, (state) => count(state.exit));
  const entered = new Set<AnyStateNode>();
  for (const state of target) enter(state, domain, entered);
  const entering = [...entered].reduce((sum, state) => sum + count(state.entry), 0);
  return own + left + entering;
}

/** The state and its ancestors, from the inside out. */
function lineOf(node: AnyStateNode): AnyStateNode[] {
  return node.parent === undefined ? [node] : [node, ...lineOf(node.parent)];
}

/** The innermost compound state around the source and all targets. */
function commonAncestor(source: AnyStateNode, targets: readonly AnyStateNode[]): AnyStateNode {
  const around = lineOf(source).slice(1);
  const found = around.find((node) => targets.every((target) => lineOf(target).slice(1).includes(node)));
  return found ?? lineOf(source).at(-1)!;
}

/**
 * The maximum number of updates when these children are left: those of one child, or of all in a parallel
 * state.
 */
function worst(
  children: readonly AnyStateNode[],
  parent: AnyStateNode,
  cost: (node: AnyStateNode) => number,
): number {
  const costs = children.map((child) => cost(child) + worst(Object.values(child.states), child, cost));
  if (parent.type === 'parallel') return costs.reduce((sum, one) => sum + one, 0);
  return Math.max(0, ...costs);
}

/** Adds all states that are entered from `domain` down to `state`, and then its initial states. */
function enter(state: AnyStateNode, domain: AnyStateNode, entered: Set<AnyStateNode>): void {
  for (const node of lineOf(state)) {
    if (node === domain) break;
    entered.add(node);
  }
  const inner = state.type === 'parallel' ? Object.values(state.states) : state.initial.target;
  for (const next of inner) enter(next, state, entered);
}
