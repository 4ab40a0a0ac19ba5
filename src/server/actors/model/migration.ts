import type { AnyStateMachine, ContextFrom, MachineContext, SnapshotFrom, StateValue } from 'xstate';
import type { MachineOf } from '../../../client/wire/machine-types.ts';
import { UsageError } from '../../../core/util/index.ts';
import { isFields } from '../../../core/wire/index.ts';

/** This file migrates actors stored by an earlier machine version to the current version. */

/**
 * An alias of `any`. As the default type argument, it avoids a circular reference to the machine being defined.
 * @inline
 */
type Unchecked = MachineContext[string];

/**
 * The result of a migration. Use it as the return type of the latest migration, to check the result against the current
 * machine. `A` is the type of all your machines, and `T` names one of them.
 *
 * @example
 * migrate: { 2: ({ context }): Migrated<Actors, 'order'> => ({ value: 'settled', context: { cents: context.cents } }) }
 */
export type Migrated<A = Unchecked, T extends keyof A = Unchecked> = {
  readonly value: unknown extends A ? unknown : SnapshotFrom<MachineOf<A, T>>['value'];
  readonly context: unknown extends A ? unknown : ContextFrom<MachineOf<A, T>>;
  /**
   * Maps the ids of running timers and invocations, as a read of the actor shows them, to the new code. Each value is
   * the event type of an `after`, the explicit `id` of an `invoke`, or null to stop it. Unknown ids are ignored.
   */
  readonly running?: { readonly [id: string]: string | null };
  /** Timers (by event type) and invocations (by id) to start now, if their state is active and they are not running. */
  readonly start?: readonly string[];
};

/** The combined result of several migrations. `settled` maps old timer and invocation ids to their final ids. */
export type Migration = Pick<Required<Migrated>, 'value' | 'context' | 'start'> & {
  readonly settled: ReadonlyMap<string, string | null>;
};

/** Converts a snapshot from one machine version to the next. */
export type Migrate = (old: { value: StateValue; context: MachineContext; version: string }) => Migrated;

/**
 * An actor type's migrations, oldest first. Each converts a snapshot from version `from` to version `to`. A null `from`
 * stands for the version that directly precedes `to`, such as 2 if `to` is 3.
 */
export type MigrationChain = readonly {
  readonly from: string | null;
  readonly to: string;
  readonly migrate: Migrate;
}[];

const IDENTITY_MIGRATION: Migrate = (old) => old;

/**
 * Builds the list of migrations for a machine. Each version's `meta.migrate` is either a function that migrates from
 * the previous version, or an object with one function per earlier version.
 *
 * @param versions all versions of the machine, oldest first
 * @throws UsageError if `meta.migrate` has the wrong shape, is misspelled, or skips a version
 */
export function buildChain(versions: readonly AnyStateMachine[]): MigrationChain {
  return versions.flatMap(({ id, version = '', config }, position): MigrationChain => {
    const typo = ['migration', 'migrations'].find((name) => config.meta?.[name] !== undefined);
    if (typo !== undefined && version !== '' && config.meta.migrate === undefined)
      throw new UsageError(`${id} has meta.${typo}, which would never run`, 'name it meta.migrate');
    const { migrate = IDENTITY_MIGRATION } = (config.meta ?? {}) as { readonly migrate?: Migrate | object };
    if (typeof migrate === 'function') {
      const previousVersion = position === 0 ? null : (versions[position - 1]?.version ?? '');
      // With integer versions, the previous exported version may not be the direct predecessor: the user may export
      // only 1 and 3. Set `from` to null, which means "the version directly before `to`". `runMigrations` then reports
      // the missing version 2, instead of passing version 1 data to a migration written for version 2.
      const isIntegerVersion = /^\d+$/.test(version) && /^\d+$/.test(previousVersion ?? '');
      return [{ from: isIntegerVersion ? null : previousVersion, to: version, migrate: migrate as Migrate }];
    }
    const steps = Object.entries(migrate ?? {}).sort(([a], [b]) => (isLaterVersion(a, b) ? 1 : -1));
    if (
      steps.length === 0 ||
      steps.some(([from, migration]) => typeof migration !== 'function' || !isLaterVersion(version, from))
    ) {
      const allowed =
        'it takes a function, or functions by the earlier versions that they read: { 1: …, 2: … }';
      throw new UsageError(`meta.migrate of ${id} does not match its ${formatVersion(version)}`, allowed);
    }
    return steps.map(([from, migration], at) => {
      const to = steps[at + 1]?.[0] ?? version;
      // Report a missing migration if short version numbers (up to three digits) are not consecutive. Longer numbers
      // may be dates, so gaps between them are allowed.
      if (/^\d{0,3}$/.test(from) && /^\d{1,3}$/.test(to) && !followsDirectly(to, from)) {
        const missing = Number(to) - 1;
        const advice = `add it; if the data did not change, write ${missing}: (old) => old`;
        throw new UsageError(`meta.migrate of ${id} lacks the migration from version ${missing}`, advice);
      }
      return { from, to, migrate: migration };
    });
  });
}

/**
 * Runs all migrations from the stored version to the current version, in order. Errors from a migration propagate.
 * @throws Error if the stored version is newer than the current one, or a migration is missing
 */
export function runMigrations(
  chain: MigrationChain,
  snapshot: Migrated,
  storedVersion: string,
  currentVersion: string,
): Migration {
  if (isLaterVersion(storedVersion, currentVersion))
    throw new Error(
      `it has ${formatVersion(storedVersion)}, and this code has ${formatVersion(currentVersion)}: deploy the later code`,
    );
  let { value, context } = snapshot;
  let start: readonly string[] = [];
  const settled = new Map<string, string | null>();
  for (let version = storedVersion; version !== currentVersion;) {
    const step =
      chain.find(({ from }) => from === version) ??
      chain.find(({ from, to }) => from === null && followsDirectly(to, version));
    if (step === undefined) {
      throw new Error(
        `it has ${formatVersion(version)}, and the migration from there to ${formatVersion(currentVersion)} is missing: ` +
          `export every version since then, or write meta: { migrate: { ${JSON.stringify(version)}: … } }`,
      );
    }
    const next = step.migrate({ value, context, version } as Parameters<Migrate>[0]);
    if (next?.value == null || typeof next.context !== 'object' || next.context === null)
      throw new Error(`the migration to ${formatVersion(step.to)} must return { value, context }`);
    const running = readRunning(next, step.to);
    const mapId = (id: string | null) => (id !== null && running.has(id) ? (running.get(id) ?? null) : id);
    for (const [id, to] of settled) settled.set(id, mapId(to));
    for (const [id, to] of running) if (!settled.has(id)) settled.set(id, to);
    start = [...start.flatMap((id) => mapId(id) ?? []), ...(next.start ?? [])];
    ({ value, context } = next);
    version = step.to;
  }
  return { value, context, settled, start };
}

/** Validates the `running` and `start` fields of a migration's result, and returns `running` as a map. */
function readRunning(
  { running = {}, start = [] }: Migrated,
  version: string,
): ReadonlyMap<string, string | null> {
  const migration = `the migration to ${formatVersion(version)}`;
  if (!Array.isArray(start) || start.some((id) => typeof id !== 'string'))
    throw new Error(`"start" of ${migration} must be a list of ids`);
  if (!isFields(running) || Object.values(running).some((to) => to !== null && typeof to !== 'string'))
    throw new Error(`"running" of ${migration} must be an object with a new id or null for each old id`);
  return new Map(Object.entries(running));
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
export function isLaterVersion(one: string, other: string): boolean {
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
  if (version === '') return next !== '' && !isLaterVersion(next, '2.0.0');
  const [a, b] = [splitVersion(version).map(Number), splitVersion(next).map(Number)];
  const position = b.findIndex((number, at) => number !== (a[at] ?? 0));
  return b[position] === (a[position] ?? 0) + 1 && b.slice(position + 1).every((number) => number === 0);
}
