import { runInThisContext } from 'node:vm';
import type { AnyMachineSnapshot, AnyStateMachine, StateValue } from 'xstate';
import type { ProtocolDefinition } from '../../../core/maelstrom/protocol/definition.ts';
import { assignRoles } from '../../../core/maelstrom/protocol/roles.ts';
import { withoutConsole, withReadings } from '../../../core/platform/virtual-globals.ts';
import { Prng } from '../../../core/util/prng.ts';
import { inWords, isUsageError } from '../../../core/util/usage.ts';
import { statesOf } from '../../../core/xstate/outline.ts';
import { evaluate, HistoryNeeded, type ProtocolProperty } from '../../workloads/user-protocol.ts';
import { type Judgement, limited } from '../../workloads/verdict.ts';
import { Perturber } from './perturb.ts';

/**
 * Finds invariants that are probably true of any state, such as one that reads a misspelt field. It evaluates them on
 * clusters that no run has: the nodes' snapshots come from different moments, and some have other states and values.
 * A correct invariant is false for one of the first few.
 */

/** Snapshots that runs have reached, for each node. */
export type SnapshotSample = ReadonlyMap<string, readonly AnyMachineSnapshot[]>;

const MAX_MIXES = 2000;
/** An invariant may loop on a state that no run has, as when it follows pointers. */
const TIMEOUT_MS = 2000;

/**
 * @param protocol as `bindToNodes` returns it
 * @returns a limit for each invariant that was never false. One that reads `history` is not tested
 */
export function judgeVacuity(protocol: ProtocolDefinition, sample: SnapshotSample): Judgement[] {
  const invariants = protocol.properties.filter(({ kind }) => kind === 'always');
  if (invariants.length === 0 || sample.values().some(({ length }) => length === 0)) return [];
  const mixer = new Mixer(protocol, sample);
  return invariants.flatMap((invariant) => {
    const absent = new Set<string>();
    if (!isTrueInTime(() => holdsInAllMixes(invariant, mixer, absent))) return [];
    const names = Array.from(absent, (name) => `"${name}"`);
    const hint = absent.size === 0 ? '' : `; it reads ${inWords(names, 'and')}, which no snapshot has`;
    const text = `"${invariant.name}" may be unable to fail, because it also holds in random states${hint}`;
    return limited(invariant.name, 'no operation', text);
  });
}

function holdsInAllMixes(invariant: ProtocolProperty, mixer: Mixer, absent: Set<string>): boolean {
  let evaluations = 0;
  for (let count = 0; count < MAX_MIXES; count += 1) {
    const { snapshots, down } = mixer.draw(absent);
    const status = {
      down,
      get history(): never {
        throw new HistoryNeeded();
      },
    };
    try {
      if (!evaluate(invariant, snapshots, status)) return false;
      evaluations += 1;
    } catch (error) {
      if (error instanceof HistoryNeeded) return false;
      // The invariant has thrown, which it may do for a state that no run has.
      if (!isUsageError(error)) throw error;
    }
  }
  // An invariant that asserts, and then returns true, fails by throwing.
  return evaluations === MAX_MIXES || (evaluations > 0 && absent.size > 0);
}

function isTrueInTime(test: () => boolean): boolean {
  const key = Symbol.for('actorum.vacuity');
  Reflect.set(globalThis, key, test);
  const run = () => runInThisContext(`globalThis[Symbol.for('actorum.vacuity')]()`, { timeout: TIMEOUT_MS });
  try {
    // A timeout skips the `finally` blocks of the test, so these calls restore the clocks and the console.
    return withoutConsole(() => withReadings(() => 0, run));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ERR_SCRIPT_EXECUTION_TIMEOUT') return false;
    throw error;
  } finally {
    Reflect.deleteProperty(globalThis, key);
  }
}

/** What the nodes of one role can look like. */
type Pool = {
  readonly members: readonly string[];
  readonly snapshots: readonly AnyMachineSnapshot[];
  /** A snapshot for each state of the chart, also for those that no run reaches. */
  readonly states: readonly AnyMachineSnapshot[];
};

class Mixer {
  readonly #prng = new Prng(1);
  readonly #pools: readonly Pool[];
  readonly #perturber: Perturber;
  /** The names of the fields of all contexts. */
  readonly #fields: ReadonlySet<string>;

  constructor({ roles }: ProtocolDefinition, sample: SnapshotSample) {
    this.#pools = assignRoles(roles, [...sample.keys()]).map(({ members }) => {
      const snapshots = members.flatMap((name) => sample.get(name)!);
      return { members, snapshots, states: listStates(snapshots[0]!.machine) };
    });
    const contexts = this.#pools.flatMap(({ snapshots }) => snapshots.map(({ context }) => context ?? {}));
    this.#fields = new Set(contexts.flatMap((context) => Object.keys(context)));
    this.#perturber = new Perturber(this.#prng, contexts);
  }

  /** @param absent collects the fields that are read, and that no snapshot has */
  draw(absent: Set<string>) {
    const prng = this.#prng;
    // The share of the parts of a snapshot that are replaced.
    const share = prng.pick([0, 0.1, 0.3, 0.6]);
    const snapshots: Record<string, AnyMachineSnapshot> = {};
    for (const pool of this.#pools)
      for (const name of pool.members) {
        const snapshot = this.#drawSnapshot(pool, share);
        const context = watch(
          snapshot.context,
          (field) => this.#fields.has(field) || absent.add(`context.${field}`),
        );
        snapshots[name] = watch({ ...snapshot, context }, (field) => absent.add(field));
      }
    return { snapshots, down: Object.freeze(Object.keys(snapshots).filter(() => prng.chance(share))) };
  }

  #drawSnapshot({ snapshots, states }: Pool, share: number): AnyMachineSnapshot {
    const prng = this.#prng;
    const base = prng.pick(snapshots);
    const context = Object.assign(Object.create(Object.getPrototypeOf(base.context ?? {})), base.context);
    for (const field of Object.keys(context)) {
      if (prng.chance(share)) context[field] = prng.pick(snapshots).context[field];
      if (prng.chance(share / 2)) context[field] = this.#perturber.perturb(context[field]);
    }
    const { children, matches, hasTag } = base;
    return { ...(prng.chance(share) ? prng.pick(states) : base), context, children, matches, hasTag };
  }
}

function listStates(machine: AnyStateMachine): AnyMachineSnapshot[] {
  return statesOf(machine)
    .filter(({ type, children }) => type !== 'history' && children.length === 0)
    .map(({ path }) => path.reduceRight<StateValue>((inner, key) => ({ [key]: inner }), {}))
    .map((value) => machine.resolveState({ value, context: {} }));
}

function watch<T extends object>(target: T, onAbsent: (field: string) => void): T {
  return new Proxy(target, {
    get(_, field) {
      if (typeof field === 'string' && field !== 'toJSON' && !(field in target)) onAbsent(field);
      return Reflect.get(target, field);
    },
  });
}
