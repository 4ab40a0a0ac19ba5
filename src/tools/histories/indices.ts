import { describeOperation } from './explanation.ts';
import type { HistoryEvent } from './history.ts';
import { show } from './json.ts';
import { claimOf, highestShownBefore, ObservedVersions, shownBy } from './observed-versions.ts';
import { operations, type RecordedOperation } from './operations.ts';
import type { Verdict } from './search.ts';
import type { LoggedVersion } from './versions.ts';

export type IndexViolation = {
  /** The first few of the contradictory operations. */
  readonly operations: readonly RecordedOperation[];
  /** A multi-line, human-readable description. */
  readonly text: string;
};

export type IndicesResult = {
  /** illegal when an index is wrong; unknown when no reply has an index; otherwise ok. */
  readonly verdict: Verdict;
  /** The reason for the verdict, in one line. */
  readonly reason: string;
  /** The number of operations whose reply has an index. */
  readonly checked: number;
  readonly violationCount: number;
  /** The first few violations. `violationCount` is the total. */
  readonly violations: readonly IndexViolation[];
};

/**
 * Checks whether the log indices in replies can come from one log that contains every write once, in an order that
 * respects real time. Tokens depend on this: a reply with too low an index would allow the next read to return an
 * older state.
 *
 * - Two acknowledged writes never have the same index.
 * - A write has a higher index than every reply before its invocation. A linearizable read (`read`) has at least the
 *   highest of these indices.
 * - A `ryw_read` has at least the index of its token.
 * - The value of a read is the one that the key had at the reply's index, as far as the indices of its writes are
 *   known. A write of unknown outcome has bounds for its index, which come from the reads that saw it.
 *
 * @param options `maxViolations`: how many violations are explained; 100 by default
 * @throws HistoryError when the events are not a valid history of registers
 */
export function checkIndices(
  events: readonly HistoryEvent[],
  options: { readonly maxViolations?: number } = {},
): IndicesResult {
  const all = operations(events);
  const observedVersions = new ObservedVersions(all);
  const found = [
    ...sharedPlaces(all, observedVersions),
    ...outOfTime(all),
    ...belowToken(all),
    ...wrongValues(all, observedVersions),
  ];
  const checked = all.filter((operation) => shownBy(operation) !== undefined).length;
  return {
    ...overall(found, checked),
    checked,
    violationCount: found.length,
    violations: found.slice(0, options.maxViolations ?? 100),
  };
}

function sharedPlaces(
  all: readonly RecordedOperation[],
  observedVersions: ObservedVersions,
): IndexViolation[] {
  const holders = new Map<number, RecordedOperation>();
  const found: IndexViolation[] = [];
  for (const operation of all) {
    const version = observedVersions.versionOf(operation);
    if (version?.placeKnown !== true) continue;
    const holder = holders.get(version.low);
    if (holder === undefined) holders.set(version.low, operation);
    else found.push(violation('Two writes were acknowledged at one index', [holder, operation]));
    if (version.low === 0)
      found.push(
        violation('A write was acknowledged at index 0, but the log begins at index 1', [operation]),
      );
  }
  return found;
}

function outOfTime(all: readonly RecordedOperation[]): IndexViolation[] {
  const before = highestShownBefore(all);
  return all.flatMap((operation) => {
    const earlier = before.get(operation);
    const index = shownBy(operation);
    const bound = earlier === undefined ? undefined : shownBy(earlier);
    if (earlier === undefined || index === undefined || bound === undefined) return [];
    if (operation.f === 'read') {
      const problem = `A linearizable read returned the state at index ${index}, but a reply had shown index ${bound} before the read began`;
      return index < bound ? [violation(problem, [earlier, operation])] : [];
    }
    if (operation.f === 'ryw_read' || index > bound) return [];
    const problem = `A write took effect at index ${index}, but a reply had shown index ${bound} before the write began`;
    return [violation(problem, [earlier, operation])];
  });
}

function belowToken(all: readonly RecordedOperation[]): IndexViolation[] {
  return all.flatMap((operation) => {
    const { token } = operation.invocation;
    const index = shownBy(operation);
    if (operation.f !== 'ryw_read' || token === undefined || index === undefined || index >= token) return [];
    return [
      violation(`A read with the token ${token} returned the older state at index ${index}`, [operation]),
    ];
  });
}

function wrongValues(
  all: readonly RecordedOperation[],
  observedVersions: ObservedVersions,
): IndexViolation[] {
  return all.flatMap((operation) => {
    if (!observedVersions.isObservation(operation)) return [];
    const observed = observedVersions.of(operation);
    if (observed === undefined) {
      return [
        violation('No write that had begun by then can have left the state that this operation saw', [
          operation,
        ]),
      ];
    }
    if (observed.agrees) return [];
    const claim = claimOf(operation)!;
    const last = observedVersions.lastAt(operation, claim);
    const held = last.operation === undefined ? 'the key had not been written' : `the key held ${last.value}`;
    const overwriting = last.operation === undefined ? [] : [last.operation];
    const problem = `This operation reports index ${claim}, where ${held}`;
    return [violation(problem, [...overwriting, operation], observedVersions.sourcesOf(operation))];
  });
}

const SHOWN_SOURCES = 3;

/** @param sources the writes of the value that was read */
function violation(
  problem: string,
  involved: readonly RecordedOperation[],
  sources: readonly LoggedVersion[] = [],
): IndexViolation {
  const lines = involved.map((operation) => `  key ${show(operation.key)}: ${describeOperation(operation)}`);
  const places = sources.slice(0, SHOWN_SOURCES).map(({ operation, low, high }) => {
    const place = Number.isFinite(high)
      ? `index ${low}${low === high ? '' : ` to ${high}`}`
      : `index ${low} or after`;
    return `  the value that it saw was written at ${place}: ${operation && describeOperation(operation)}`;
  });
  return { operations: involved, text: [`${problem}:`, ...lines, ...places].join('\n') };
}

function overall(found: readonly IndexViolation[], checked: number): { verdict: Verdict; reason: string } {
  const [first] = found;
  if (first !== undefined) {
    const more = found.length === 1 ? '' : `, and ${found.length - 1} more`;
    return { verdict: 'illegal', reason: `${first.text.split('\n')[0]?.replace(/:$/, '')}${more}` };
  }
  if (checked === 0) return { verdict: 'unknown', reason: 'nothing was checked: no reply showed an index' };
  return {
    verdict: 'ok',
    reason: `the indices in ${checked} ${checked === 1 ? 'reply' : 'replies'} agree with one log`,
  };
}
