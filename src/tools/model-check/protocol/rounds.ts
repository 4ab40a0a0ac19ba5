import type { ProtocolDefinition } from '../../../core/maelstrom/protocol/definition.ts';
import { monotonicMs } from '../../../core/platform/clock.ts';
import { counted } from '../../../core/util/format.ts';
import { countNodes } from '../../workloads/user-protocol.ts';
import type { Progress } from '../result.ts';
import { MEMORY_IS_FULL } from './budget.ts';
import {
  type CheckConclusion,
  type ProtocolBounds,
  ProtocolCheck,
  type ProtocolCheckOptions,
} from './check.ts';

/**
 * Checks a protocol in rounds, each with more timeouts or crashes, until the time is over (Musuvathi and Qadeer,
 * "Iterative Context Bounding for Systematic Testing of Multithreaded Programs", 2007). Each round is a check of its
 * own, so the same bounds on the command line repeat it. A bound that the user has fixed is the same in every round.
 */

/** `timeouts` is absent if there is no limit. */
export type RoundBounds = { readonly timeouts?: number; readonly crashes: number };

const ROUNDS: readonly RoundBounds[] = [
  { timeouts: 0, crashes: 0 },
  { timeouts: 1, crashes: 0 },
  { timeouts: 0, crashes: 1 },
  { timeouts: 1, crashes: 1 },
  { timeouts: 2, crashes: 0 },
  { timeouts: 2, crashes: 1 },
  { crashes: 0 },
  { crashes: 1 },
];

/**
 * After this share of the time, the rounds that remain divide the rest equally. A search that is too large to end still
 * finds most of its bugs early.
 */
const SHARE_IN_ORDER = 2 / 3;

export type Round = {
  readonly bounds: RoundBounds;
  readonly check: ProtocolCheck;
  readonly conclusion: CheckConclusion;
};

export type RoundsOptions = {
  /** The same for all rounds. */
  readonly fixed?: ProtocolBounds & Pick<ProtocolCheckOptions, 'testsInvariants'>;
  /** For each round. */
  readonly maxStates?: number;
  readonly timeMs: number;
  /** Called periodically during a round. */
  onProgress?(bounds: RoundBounds, progress: Progress, check: ProtocolCheck): void;
  onRound?(round: Round, elapsedMs: number): void;
  readonly nowMs?: () => number;
};

export type RoundsResult = {
  /** The round that has found a violation, or else those that have ended and that no other one includes, or else the first. */
  readonly rounds: readonly Round[];
  /** The bounds of the rounds that have not ended. */
  readonly unfinished: readonly RoundBounds[];
  readonly variesCrashes: boolean;
};

export function checkInRounds(protocol: ProtocolDefinition, options: RoundsOptions): RoundsResult {
  const { fixed = {}, maxStates = Number.POSITIVE_INFINITY, timeMs, nowMs = monotonicMs } = options;
  const variesCrashes = fixed.crashes === undefined;
  const startMs = nowMs();
  const unfinished: RoundBounds[] = [];
  /** The `sometimes` properties that have held in some round. */
  const met = new Set<string>();
  let waiting = listRounds(protocol, fixed);
  let ended: Round[] = [];
  let firstCutOff: Round | null = null;
  for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
    const bounds = next;
    const beganMs = nowMs();
    // While no timer has had to wait for the bound, a round with more timeouts would only repeat this one.
    const listLater = (): RoundBounds[] =>
      waiting.filter((one) => check.reactions.coverage.hasReachedTimeouts || one.crashes !== bounds.crashes);
    const check: ProtocolCheck = new ProtocolCheck(protocol, {
      ...fixed,
      ...bounds,
      maxStates,
      onProgress(progress) {
        options.onProgress?.(bounds, progress, check);
        const shareMs = (startMs + timeMs - beganMs) / (listLater().length + 1);
        return nowMs() >= Math.max(startMs + SHARE_IN_ORDER * timeMs, beganMs + shareMs);
      },
    });
    const conclusion = check.run();
    const round = { bounds, check, conclusion };
    options.onRound?.(round, nowMs() - beganMs);
    if (conclusion.type === 'counterexample' || conclusion.type === 'nondeterminism')
      return { rounds: [round], unfinished, variesCrashes };
    for (const name of check.met) met.add(name);
    if (conclusion.type === 'cut off') {
      unfinished.push(bounds);
      waiting = listLater();
      if (ended.length === 0) firstCutOff ??= round;
      if (conclusion.reason === MEMORY_IS_FULL) break;
    } else {
      // If no timer had to wait for the bound, further timeouts add no state.
      const covered = check.reactions.coverage.hasReachedTimeouts ? bounds : { crashes: bounds.crashes };
      ended = [...ended.filter((one) => !includes(covered, one.bounds)), { ...round, bounds: covered }];
      waiting = waiting.filter((one) => !includes(covered, one));
      firstCutOff = null;
    }
    if (nowMs() >= startMs + timeMs) break;
  }
  const open = [...unfinished, ...waiting].filter(
    (one) => !ended.some(({ bounds }) => includes(bounds, one)),
  );
  if (firstCutOff !== null) return { rounds: [firstCutOff], unfinished: open, variesCrashes };
  return {
    rounds: ended.map((round) => combine(round, ended, met, open.length > 0)),
    unfinished: open,
    variesCrashes,
  };
}

function listRounds(protocol: ProtocolDefinition, fixed: ProtocolBounds): RoundBounds[] {
  const { nodes = countNodes(protocol) } = fixed;
  // As in `sim`, the only node of a cluster does not crash for good.
  const mayCrash = protocol.roles.some(
    ({ failures }) => failures === 'crash-recovery' || (failures === 'crash-stop' && nodes > 1),
  );
  const rounds = ROUNDS.filter(({ crashes }) => crashes === 0 || mayCrash).map((round) => {
    const { timeouts = round.timeouts, crashes = round.crashes } = fixed;
    return { ...(timeouts !== undefined && { timeouts }), crashes };
  });
  return [...new Map(rounds.map((round) => [describeRound(round), round])).values()];
}

function includes(larger: RoundBounds, smaller: RoundBounds): boolean {
  const timeoutsOf = ({ timeouts = Number.POSITIVE_INFINITY }: RoundBounds) => timeouts;
  return larger.crashes >= smaller.crashes && timeoutsOf(larger) >= timeoutsOf(smaller);
}

/** Adds what the other rounds have seen: the transitions that they have taken, and the `sometimes` that have held. */
function combine(round: Round, ended: readonly Round[], met: ReadonlySet<string>, isPartial: boolean): Round {
  const { check, conclusion } = round;
  for (const other of ended) check.reactions.coverage.addTransitionsOf(other.check.reactions.coverage);
  if (conclusion.type !== 'never' && conclusion.type !== 'not found') return round;
  const { properties } = check.reactions.cluster.protocol;
  const unmet = properties.find(({ kind, name }) => kind === 'sometimes' && !met.has(name));
  if (unmet === undefined) return { ...round, conclusion: { type: 'holds' } };
  return { ...round, conclusion: { type: isPartial ? 'not found' : conclusion.type, property: unmet.name } };
}

/** `2 timeouts and 1 crash` */
export function describeRound({ timeouts, crashes }: RoundBounds): string {
  const timers = timeouts === undefined ? 'any number of timeouts' : counted(timeouts, 'timeout');
  return `${timers} and ${counted(crashes, 'crash', 'crashes')}`;
}
