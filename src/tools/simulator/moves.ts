import { inWords, UsageError } from '../../core/util/usage.ts';

/** What a player can do to a run, and the arguments of each move. `move-runner.ts` carries them out. */
const FORMS = {
  kill: ['NODE'],
  start: ['NODE'],
  cut: ['NODE', 'NODE'],
  join: ['NODE', 'NODE'],
  /** Each sync of the node's disk takes this much longer. */
  disk: ['NODE', 'MS'],
  /** The error of the node's wall clock. */
  clock: ['NODE', '±MS'],
  write: ['NODE'],
  read: ['NODE'],
  /** A client writes at this interval; 0 stops it. */
  writer: ['MS'],
  /** The message with this number never arrives. */
  lose: ['N'],
  /** All later random choices are different ones. */
  reseed: ['N'],
  /** Ends all active faults. */
  repair: [],
} as const;

const PATTERNS = { NODE: /^n\d+$/, MS: /^\d{1,9}$/, '±MS': /^-?\d{1,9}$/, N: /^\d{1,9}$/ };

/** A sync that has begun outlasts the repair of its disk. A longer one would look like a node that never recovers. */
const SLOWEST_DISK_MS = 1000;

/** What a player does at a virtual time. */
export type Move = {
  readonly atMs: number;
  readonly verb: keyof typeof FORMS;
  readonly nodes: readonly string[];
  /** The argument that is a number; null if the move has none. */
  readonly amount: number | null;
};

/**
 * Reads the value of `--moves`, such as `900:kill:n1,950:cut:n2:n3`. Each move begins with its time in milliseconds.
 * @returns the moves in the order of time
 * @throws UsageError that names the wrong move
 */
export function readMoves(text: string): Move[] {
  return text === ''
    ? []
    : text
        .split(',')
        .map(readMove)
        .sort((a, b) => a.atMs - b.atMs);
}

function readMove(text: string): Move {
  const [time = '', name = '', ...given] = text.split(':');
  if (!/^\d+(\.\d+)?$/.test(time) || !Object.hasOwn(FORMS, name)) {
    const verbs = inWords(Object.keys(FORMS));
    throw new UsageError(`--moves contains "${text}"`, `a move is like 900:kill:n1, with ${verbs}`);
  }
  const verb = name as Move['verb'];
  const form: readonly (keyof typeof PATTERNS)[] = FORMS[verb];
  if (given.length !== form.length || form.some((kind, at) => !PATTERNS[kind].test(given[at] ?? ''))) {
    throw new UsageError(`--moves contains "${text}"`, `write ${[time, verb, ...form].join(':')}`);
  }
  if (verb === 'disk' && Number(given[1]) > SLOWEST_DISK_MS) {
    throw new UsageError(`--moves contains "${text}"`, `a disk can be at most ${SLOWEST_DISK_MS} ms slower`);
  }
  const nodes = given.filter((_, at) => form[at] === 'NODE');
  return {
    atMs: Number(time),
    verb,
    nodes,
    amount: nodes.length < given.length ? Number(given.at(-1)) : null,
  };
}

/** Formats moves so that `readMoves` can read them. */
export function formatMoves(moves: readonly Move[]): string {
  return moves
    .map(({ atMs, verb, nodes, amount }) =>
      [atMs, verb, ...nodes, ...(amount === null ? [] : [amount])].join(':'),
    )
    .join(',');
}
