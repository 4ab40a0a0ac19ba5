import { inWords, numberOption, UsageError } from '../../../core/util/usage.ts';
import type { SimulationOptions } from '../../simulator/options.ts';
import { checkNames, optionsFor, RUN_OPTIONS, readFixed } from '../../simulator/read-options.ts';

export const FREE_PLAY_SECONDS = 300;

/** Five nodes without random faults or clients. Messages are slow enough to be followed with the eye. */
const PLAYGROUND =
  `seed=18&workload=lin-kv&nodes=5&time-limit=${FREE_PLAY_SECONDS}&rate=0&key-count=1&value-bytes=0&min-delay-ms=20&max-delay-ms=32` +
  '&client-delay-ms=30&sync-ms=8&checkpoint-entries=10000&nemesis=none';

const PAGE_OPTIONS = ['t', 'run', 'failure', 'story', 'scene'];

/** What a link asks for. */
export type PlaygroundLink = {
  readonly options: SimulationOptions;
  /** The virtual time at which the page opens, paused; Infinity for the end of the run; null if it plays. */
  readonly atMs: number | null;
  /** The virtual time at which the run fails, if the link says so. */
  readonly failureMs?: number | undefined;
  readonly story: string | null;
  /** The index of the scene at which the story opens. In the link, the first one is 1. */
  readonly scene: number;
};

/**
 * Reads the part of a link after `#`. With a seed, it means the same as these options of `actorum sim`. Without one,
 * the options change the playground, in which a client writes.
 * @throws UsageError that names the wrong option
 */
export function readLink(text: string): PlaygroundLink {
  const given = Object.fromEntries(new URLSearchParams(text));
  const allowed = [...RUN_OPTIONS, ...PAGE_OPTIONS];
  const unknown = Object.keys(given).find((name) => !allowed.includes(name));
  if (unknown !== undefined)
    throw new UsageError(`there is no option "${unknown}"`, `a link takes ${inWords(allowed)}`);
  // Only stores of keys take the plain writes of a move.
  const load = (given.workload ?? 'lin-kv').endsWith('-kv') ? 'moves=700:writer:500' : 'rate=4';
  const [atMs = null, failureMs] = ['t', 'failure'].map((name) =>
    given[name] === undefined ? undefined : numberOption(name, given[name], { min: 0, max: 1e9 }),
  );
  return {
    options: given.seed === undefined ? parsePlaygroundOptions(`${load}&${text}`) : optionsOf(given),
    atMs: given.run === '1' ? Number.POSITIVE_INFINITY : atMs,
    failureMs,
    story: given.story ?? null,
    scene: numberOption('scene', given.scene ?? '1', { min: 1, max: 99, whole: true }) - 1,
  };
}

/** The options of the playground. @param changes options in the format of a link */
export function parsePlaygroundOptions(changes: string): SimulationOptions {
  return optionsOf(Object.fromEntries(new URLSearchParams(`${PLAYGROUND}&${changes}`)));
}

function optionsOf(given: { readonly [name: string]: string }): SimulationOptions {
  const seed = numberOption('--seed', given.seed ?? '', { min: 0, max: 2 ** 32 - 1, whole: true });
  const options = optionsFor({ fixed: readFixed(given) }, seed);
  checkNames(options);
  return options;
}
