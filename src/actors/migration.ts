import type { AnyStateMachine, AnyStateNode, MachineContext, StateValue } from 'xstate';
import type { Json } from '../../machines/json.ts';
import { UsageError } from '../util/usage.ts';
import type { ChildRecord, TimerRecord } from './record.ts';

/** This file migrates actors stored by an earlier machine version to the current version. */

type Migrated = { readonly value: unknown; readonly context: unknown };
/** Converts a snapshot from one machine version to the next. */
export type Migrate = (old: { value: StateValue; context: MachineContext; version: string }) => Migrated;

/**
 * An actor type's migrations, oldest first. Each converts a snapshot from version `from` to version `to`. A null `from`
 * stands for the version that directly precedes `to`, such as 2 if `to` is 3.
 */
export type Chain = readonly {
  readonly from: string | null;
  readonly to: string;
  readonly migrate: Migrate;
}[];

const UNCHANGED: Migrate = (old) => old;

/**
 * Builds the list of migrations for a machine. Each version's `meta.migrate` is either a function that migrates from
 * the previous version, or an object with one function per earlier version.
 *
 * @param versions all versions of the machine, oldest first
 * @throws UsageError if `meta.migrate` has the wrong shape, is misspelled, or skips a version
 */
export function buildChain(versions: readonly AnyStateMachine[]): Chain {
  return versions.flatMap(({ id, version = '', config }, position): Chain => {
    const typo = ['migration', 'migrations'].find((name) => config.meta?.[name] !== undefined);
    if (typo !== undefined && version !== '' && config.meta.migrate === undefined)
      throw new UsageError(`${id} has meta.${typo}, which would never run`, 'name it meta.migrate');
    const { migrate = UNCHANGED } = (config.meta ?? {}) as { readonly migrate?: Migrate | object };
    if (typeof migrate === 'function') {
      const before = position === 0 ? null : (versions[position - 1]?.version ?? '');
      // With integer versions, the previous exported version may not be the direct predecessor: the user may export
      // only 1 and 3. Set `from` to null, which means "the version directly before `to`". `runMigrations` then reports
      // the missing version 2, instead of passing version 1 data to a migration written for version 2.
      const isCounted = /^\d+$/.test(version) && /^\d+$/.test(before ?? '');
      return [{ from: isCounted ? null : before, to: version, migrate: migrate as Migrate }];
    }
    const steps = Object.entries(migrate ?? {}).sort(([a], [b]) => (isLater(a, b) ? 1 : -1));
    if (
      steps.length === 0 ||
      steps.some(([from, one]) => typeof one !== 'function' || !isLater(version, from))
    ) {
      const allowed =
        'it takes a function, or functions by the earlier versions that they read: { 1: …, 2: … }';
      throw new UsageError(`meta.migrate of ${id} does not fit its ${formatVersion(version)}`, allowed);
    }
    return steps.map(([from, one], at) => {
      const to = steps[at + 1]?.[0] ?? version;
      // Report a missing migration if short version numbers (up to three digits) are not consecutive. Longer numbers
      // may be dates, so gaps between them are allowed.
      if (/^\d{0,3}$/.test(from) && /^\d{1,3}$/.test(to) && !followsDirectly(to, from)) {
        const missing = Number(to) - 1;
        const advice = `add it; if the data did not change, write ${missing}: (old) => old`;
        throw new UsageError(`meta.migrate of ${id} lacks the migration from version ${missing}`, advice);
      }
      return { from, to, migrate: one };
    });
  });
}

/**
 * Runs all migrations from the stored version to the current version, in order. Errors from a migration propagate.
 * @throws Error if the stored version is newer than the current one, or a migration is missing
 */
export function runMigrations(chain: Chain, snapshot: Migrated, stored: string, present: string): Migrated {
  if (isLater(stored, present))
    throw new Error(
      `it has ${formatVersion(stored)}, and this code has ${formatVersion(present)}: deploy the later code`,
    );
  let { value, context } = snapshot;
  for (let version = stored; version !== present; ) {
    const step =
      chain.find(({ from }) => from === version) ??
      chain.find(({ from, to }) => from === null && followsDirectly(to, version));
    if (step === undefined) {
      throw new Error(
        `it has ${formatVersion(version)}, and the migration from there to ${formatVersion(present)} is missing: ` +
          `export every version since then, or write meta: { migrate: { ${JSON.stringify(version)}: … } }`,
      );
    }
    const next = step.migrate({ value, context, version } as Parameters<Migrate>[0]);
    if (next?.value == null || typeof next.context !== 'object' || next.context === null)
      throw new Error(`the migration to ${formatVersion(step.to)} must return { value, context }`);
    ({ value, context } = next);
    version = step.to;
  }
  return { value, context };
}

function formatVersion(version: string): string {
  return version === '' ? 'no version' : `version ${version}`;
}

function splitVersion(version: string): readonly string[] {
  return version.replace(/^v(?=\d)/i, '').split(/[^\da-z]+/i);
}

/**
 * Reports whether version `one` is newer than `other`. Numbers compare numerically, so `10` is newer than `9`. The
 * empty version is the oldest.
 */
export function isLater(one: string, other: string): boolean {
  const [a, b] = [splitVersion(one), splitVersion(other)];
  for (let i = 0; i < Math.max(a.length, b.length); i += 1) {
    const [x = '', y = ''] = [a[i], b[i]];
    if (x === y) continue;
    const [m, n] = [Number(x || -1), Number(y || -1)];
    return Number.isNaN(m) || Number.isNaN(n) ? x > y : m > n;
  }
  return false;
}

/**
 * Reports whether `next` is the direct successor of `version`, such as 2 after 1, or 1.3.0 after 1.2.7. An empty
 * `version` is treated as 0 or 1.
 */
function followsDirectly(next: string, version: string): boolean {
  if (version === '') return next !== '' && !isLater(next, '2.0.0');
  const [a, b] = [splitVersion(version).map(Number), splitVersion(next).map(Number)];
  const position = b.findIndex((number, at) => number !== (a[at] ?? 0));
  return b[position] === (a[position] ?? 0) + 1 && b.slice(position + 1).every((number) => number === 0);
}

const AFTER = 'xstate.after.';

/**
 * Matches stored `after` timers to the current machine. XState derives a timer's id from its delay and state, so the id
 * changes when a deploy changes either. Such a timer is reassigned to the replacement `after` transition, and keeps its
 * due time.
 *
 * @param nodes the active states in the current machine
 * @param entered the subset of `nodes` that was not active in the stored state
 * @returns a map from old timer id to new id, or to null if the transition has no replacement
 */
export function rebindTimers(
  nodes: readonly AnyStateNode[],
  entered: readonly AnyStateNode[],
  timers: readonly Pick<TimerRecord, 'id'>[],
): ReadonlyMap<string, string | null> {
  const rebound = new Map<string, string | null>();
  const afters = nodes.toSorted((a, b) => b.path.length - a.path.length).flatMap(({ after }) => after);
  let free = afters.filter(({ eventType }) => !timers.some(({ id }) => id === eventType));
  for (const { id = '' } of timers) {
    if (!id.startsWith(AFTER) || afters.some(({ eventType }) => eventType === id)) continue;
    const own = nodes.find((node) => id.endsWith(`.${node.id}`));
    const candidates = free.filter(({ source }) =>
      own === undefined ? entered.includes(source) : source === own,
    );
    const next = candidates.find(({ delay }) => id.startsWith(`${AFTER}${delay}.`)) ?? candidates[0];
    free = free.filter((one) => one !== next);
    rebound.set(id, next?.eventType ?? null);
  }
  return rebound;
}

type Invoke = AnyStateNode['invoke'][number];

/**
 * Matches each stored invoked child to an `invoke` in the current machine, by id or else by `src`. The child keeps its
 * key, because external services use it as an idempotency key.
 *
 * @param mayEnd whether a migration changed the state. If so, unmatched children are stopped instead of causing an
 * error
 * @returns a map from each child to its `invoke`, or to null if the child should stop
 * @throws Error if a running child has no matching `invoke`
 */
export function rebindInvokes(
  nodes: readonly AnyStateNode[],
  children: readonly ChildRecord[],
  mayEnd: boolean,
): ReadonlyMap<ChildRecord, Invoke | null> {
  const invokes = nodes.flatMap(({ invoke }) => invoke);
  const isInline = (src: unknown) => String(src).startsWith('xstate.invoke.');
  // If an `invoke` has no id, XState generates one from its position in the state. A deploy may reorder the invokes and
  // so change which one an id refers to. Therefore compare `src` too.
  const fits = (invoke: Invoke, { id, src }: ChildRecord) =>
    invoke.id === id && (invoke.src === src || !/^\d+\./.test(id) || isInline(src) || isInline(invoke.src));
  let free = invokes.filter((invoke) => !children.some((child) => fits(invoke, child)));
  return new Map(
    children.map((child) => {
      const found =
        invokes.find((invoke) => fits(invoke, child)) ?? free.find(({ src }) => src === child.src);
      free = free.filter((one) => one !== found);
      // An unmatched inline `invoke` may be this child's own `invoke`, in a state that was renamed. Throw instead of
      // guessing, because a wrong guess would repeat the child's work under a new idempotency key.
      const isAmbiguous = isInline(child.src) && free.some(({ src }) => isInline(src));
      if (found !== undefined || child.hasEnded || (mayEnd && !isAmbiguous)) return [child, found ?? null];
      throw new Error(`it waits for "${child.id}", and its state has no invoke with that id`);
    }),
  );
}

/** Reports whether the state at `path` is active in the given state value. */
export function isActiveIn(value: Json | undefined, path: readonly string[]): boolean {
  const [first, ...rest] = path;
  if (first === undefined) return true;
  if (typeof value !== 'object' || value === null) return rest.length === 0 && value === first;
  return Object.hasOwn(value, first) && isActiveIn((value as { readonly [name: string]: Json })[first], rest);
}
