import type { AnyStateMachine, AnyStateNode, MachineContext, StateValue } from 'xstate';
import type { Json } from '../../machines/json.ts';
import { UsageError } from '../util/usage.ts';
import type { ChildRecord, TimerRecord } from './record.ts';

/** Adapts an actor that an earlier version of the code has stored to the present version. */

type Migrated = { readonly value: unknown; readonly context: unknown };
/** Turns a snapshot of one version into one of the next. */
export type Migrate = (old: { value: StateValue; context: MachineContext; version: string }) => Migrated;

/** The migrations of a type, oldest first. `from` is null where the code does not say which version came before. */
export type Chain = readonly {
  readonly from: string | null;
  readonly to: string;
  readonly migrate: Migrate;
}[];

const UNCHANGED: Migrate = (old) => old;

/**
 * The chain of the versions of one machine. `meta.migrate` is a function for the version before, or an object with a
 * function for each earlier version.
 *
 * @param versions oldest first
 * @throws UsageError when `meta.migrate` is neither, is misspelled, or skips a version
 */
export function buildChain(versions: readonly AnyStateMachine[]): Chain {
  return versions.flatMap(({ id, version = '', config }, position): Chain => {
    const typo = ['migration', 'migrations'].find((name) => config.meta?.[name] !== undefined);
    if (typo !== undefined && version !== '' && config.meta.migrate === undefined)
      throw new UsageError(`${id} has meta.${typo}, which would never run`, 'name it meta.migrate');
    const { migrate = UNCHANGED } = (config.meta ?? {}) as { readonly migrate?: Migrate | object };
    if (typeof migrate === 'function') {
      const before = position === 0 ? null : (versions[position - 1]?.version ?? '');
      // If both versions are whole numbers, leave `from` open. A version that is missing between them is then detected.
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
      // Small whole numbers must follow each other without a gap. Larger ones may be dates.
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
 * Runs all migrations from the stored version to the present one, in order.
 * @throws Error when the stored version is later or a migration is missing, and what a migration throws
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

/** Whether a version is later than another one: `10` is later than `9`, and any version later than none. */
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
 * Whether `next` is the direct successor of `version`: 2 after 1, or 1.3.0 after 1.2.7. A missing version counts as 0
 * or 1.
 */
function followsDirectly(next: string, version: string): boolean {
  if (version === '') return next !== '' && !isLater(next, '2.0.0');
  const [a, b] = [splitVersion(version).map(Number), splitVersion(next).map(Number)];
  const position = b.findIndex((number, at) => number !== (a[at] ?? 0));
  return b[position] === (a[position] ?? 0) + 1 && b.slice(position + 1).every((number) => number === 0);
}

const AFTER = 'xstate.after.';

/**
 * XState names the timer of an `after` by its delay and its state. If a deploy has changed one of them, the timer moves
 * to the `after` that has replaced the old one, and keeps its due time.
 *
 * @param nodes the active states under the present code
 * @param entered those of them that were not active in the stored state
 * @returns the new id of each such timer; null if no `after` has replaced its old one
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
 * Matches each invoked child with an `invoke` of the present code: by its id, or else by its `src`. The child keeps its
 * key, because the called service uses that as an idempotency key.
 *
 * @param mayEnd whether a migration has changed the state, which ends the children of the states that it has left
 * @returns null for a child that ends
 * @throws Error for a running child that has lost its `invoke`
 */
export function rebindInvokes(
  nodes: readonly AnyStateNode[],
  children: readonly ChildRecord[],
  mayEnd: boolean,
): ReadonlyMap<ChildRecord, Invoke | null> {
  const invokes = nodes.flatMap(({ invoke }) => invoke);
  const isInline = (src: unknown) => String(src).startsWith('xstate.invoke.');
  // XState gives an invoke without an id a numbered one. A deploy may have reordered such invokes, so compare their
  // `src`, too.
  const fits = (invoke: Invoke, { id, src }: ChildRecord) =>
    invoke.id === id && (invoke.src === src || !/^\d+\./.test(id) || isInline(src) || isInline(invoke.src));
  let free = invokes.filter((invoke) => !children.some((child) => fits(invoke, child)));
  return new Map(
    children.map((child) => {
      const found =
        invokes.find((invoke) => fits(invoke, child)) ?? free.find(({ src }) => src === child.src);
      free = free.filter((one) => one !== found);
      // An inline invoke may be the same call in a renamed state. Refuse to guess, or that call could run again under a
      // new key.
      const isAmbiguous = isInline(child.src) && free.some(({ src }) => isInline(src));
      if (found !== undefined || child.hasEnded || (mayEnd && !isAmbiguous)) return [child, found ?? null];
      throw new Error(`it waits for "${child.id}", and its state has no invoke with that id`);
    }),
  );
}

/** Whether a state is active in a state value. */
export function isActiveIn(value: Json | undefined, path: readonly string[]): boolean {
  const [first, ...rest] = path;
  if (first === undefined) return true;
  if (typeof value !== 'object' || value === null) return rest.length === 0 && value === first;
  return Object.hasOwn(value, first) && isActiveIn((value as { readonly [name: string]: Json })[first], rest);
}
