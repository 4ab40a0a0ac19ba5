import { fraction, nextRandom, type RandomState } from '../util/random.ts';
import { type Log, lastTerm } from './log.ts';
import { isSoleVoter } from './membership.ts';
import type { Membership } from './types.ts';

/** The random election timeout (paper section 5.2). */
export type ElectionTimeout = {
  /** The state of the random generator. */
  readonly random: RandomState;
  /** How long this node waits now, before it starts an election. */
  readonly ms: number;
};

/** The part of a node's context that decides how long it waits. */
type Voter = {
  readonly settings: { readonly id: string; readonly electionTimeoutMs: number };
  readonly membership: Membership;
  readonly term: number;
  readonly log: Log;
};

/**
 * The election timeout doubles at most this many times while elections keep failing. An election takes two to four disk
 * syncs, so the longest timeout allows for syncs of about a second.
 */
const MAX_DOUBLINGS = 3;

/**
 * Draws a timeout of one to two times `electionTimeoutMs`, so that two candidates rarely split the vote again (paper
 * section 5.2). The only voter of a cluster does not wait.
 *
 * The timeout backs off while elections keep failing, because votes may be waiting for slow disks. From the third term
 * in a row without a leader, it doubles with each term. Every leader begins its term with a log entry, so the term of
 * the last entry shows how many terms had none, and a new leader ends the backoff. Raft is safe with any timeout.
 */
export function drawElectionTimeout(
  { settings, membership, term, log }: Voter,
  random: RandomState,
): ElectionTimeout {
  const nextRandomState = nextRandom(random);
  const isAlone = isSoleVoter(membership, settings.id);
  const leaderlessTerms = term - lastTerm(log) - 1;
  const backoffFactor = 2 ** Math.min(Math.max(leaderlessTerms - 1, 0), MAX_DOUBLINGS);
  const ms = isAlone
    ? 0
    : Math.round(settings.electionTimeoutMs * backoffFactor * (1 + fraction(nextRandomState)));
  return { random: nextRandomState, ms };
}
