import type { ChartModel } from '../../core/runtime/index.ts';
import { activeIds } from '../../core/trace/index.ts';
import { isLaterVersion } from '../actors/model/migration.ts';
import type { StateGroup } from './responses.ts';

/** The actors of a state, with those of the states inside it. */
export type Count = {
  total: number;
  suspended: number;
  /** The active actors that retry an invocation. */
  retrying: number;
  paused: number;
  done: number;
  /** When the active actor that has waited longest got its state; null without one. */
  oldestMs: number | null;
};

export const NO_ACTORS: Readonly<Count> = {
  total: 0,
  suspended: 0,
  retrying: 0,
  paused: 0,
  done: 0,
  oldestMs: null,
};

/** The counts by the path of each state. The empty path has all actors. */
export function countsOf(groups: readonly StateGroup[]): ReadonlyMap<string, Count> {
  const counts = new Map<string, Count>();
  for (const { value, status, count, since, retrying } of groups) {
    for (const id of activeIds('', value ?? {})) {
      const sum = counts.getOrInsert(id.slice(1), { ...NO_ACTORS });
      sum.total += count;
      if (retrying) sum.retrying += count;
      if (status === 'error') sum.suspended += count;
      else if (status === 'paused') sum.paused += count;
      else if (status !== 'active') sum.done += count;
      else if (since !== null) sum.oldestMs = Math.min(sum.oldestMs ?? since, since);
    }
  }
  return counts;
}

/** The actors that the code cannot load as they are stored. A migration may repair the `unmigrated` ones. */
export type Misfits = { incompatible: number; unmigrated: number };

/** The actors of one version that have a state; all of them for the empty path. */
export type Selector = { readonly version: string; readonly state: string };

/** Finds the groups of a later version, and those in a state that the chart lacks. */
export function findMisfits(
  groups: readonly StateGroup[],
  { states }: ChartModel,
  version: string | null,
): readonly (Selector & { readonly kind: keyof Misfits; readonly count: number })[] {
  const paths = new Set(['', ...states.map(({ path }) => path)]);
  return groups.flatMap((group) => {
    const isLater = isLaterVersion(group.version ?? '', version ?? '');
    const state = isLater ? '' : [...countsOf([group]).keys()].find((path) => !paths.has(path));
    const kind = isLater || group.version === version ? 'incompatible' : 'unmigrated';
    return state === undefined ? [] : { kind, count: group.count, version: group.version ?? '', state };
  });
}

export function countMisfits(...given: Parameters<typeof findMisfits>): Misfits {
  const misfits = { incompatible: 0, unmigrated: 0 };
  for (const { kind, count } of findMisfits(...given)) misfits[kind] += count;
  return misfits;
}

export const MISFIT_TEXTS = { incompatible: 'incompatible', unmigrated: 'in need of a migration' } as const;
