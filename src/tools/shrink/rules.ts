import { findBrokenAssumption } from '../faults/grammar.ts';
import { givenOf } from '../simulator/options.ts';
import type { RecordedRun } from './recorded-run.ts';

/**
 * What a replay may do. It keeps to the protocol's assumptions. It also adds no fault to a run that had none, and no pause
 * to the faults that the user has chosen, since it could otherwise end with a failure that has another cause.
 */
export type Rules = {
  /** Whether a timer may fire late. It never fires early, and always before the next step of its node. */
  readonly mayPause: boolean;
  /** The longest time from the step that sends a message to the one that receives it. */
  readonly maxDelayMs: number;
  /** Whether a message may be lost without a crash: between charts, and from a client without one. */
  readonly mayLose: boolean;
  readonly mayLoseRequests: boolean;
  readonly isOrdered: boolean;
};

/** Covers the time for which a node collects its input. */
const SLACK_MS = 0.6;

export function rulesOf({ protocol, options, cluster }: RecordedRun): Rules {
  const { nemesis, maxDelayMs, syncMs, seconds } = options;
  const has = (name: string) => nemesis.some(({ fault }) => fault === name);
  const breaks = (option: string) =>
    nemesis.some((one) => findBrokenAssumption(protocol, one)?.includes(option));
  const hadFaults = cluster.faults.bands.some(({ fromMs }) => fromMs < seconds * 1000);
  const isTimely = !hadFaults || (protocol.network.synchronous && !breaks('synchronous'));
  const areChosen = givenOf(options).some(([name]) => name === 'nemesis');
  return {
    mayPause: !isTimely && (!areChosen || has('pause')),
    // A message may wait for the end of one sync, and then for its own.
    maxDelayMs: isTimely ? maxDelayMs + 2 * syncMs + SLACK_MS : Number.POSITIVE_INFINITY,
    mayLose: hadFaults && (protocol.network.lossy || breaks('lossy')),
    mayLoseRequests: has('client-loss'),
    isOrdered: protocol.network.ordered && !has('reorder'),
  };
}
