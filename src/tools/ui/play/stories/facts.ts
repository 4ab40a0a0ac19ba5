import type { SimulatedHost } from '../../../simulator/host.ts';
import { lastEntriesOf, valuesOf } from '../node-contents.ts';
import type { PlaySession } from '../session.ts';

/** Something that is true or false at a moment of a run. Several nodes are written as `n1 n2`. */
export type Fact = (session: PlaySession) => boolean;

export const FIVE = 'n1 n2 n3 n4 n5';

export function all(...facts: readonly Fact[]): Fact {
  return (session) => facts.every((fact) => fact(session));
}

/** The test holds for each of these nodes. */
export function each(nodes: string, test: (host: SimulatedHost) => boolean): Fact {
  return ({ hosts }) => hosts.filter(({ name }) => nodes.split(' ').includes(name)).every(test);
}

/** @param state of the raft chart, such as `candidate.vote` */
export function isIn(nodes: string, state: string): Fact {
  return each(nodes, ({ raft }) => raft?.matches(state as never) === true);
}

/** @param value as `entryText` shows it */
export function hasLogged(nodes: string, value: string): Fact {
  return each(nodes, (host) => lastEntriesOf(host).some(({ text }) => text === value));
}

export function hasCommitted(nodes: string, value: string): Fact {
  return each(nodes, (host) =>
    lastEntriesOf(host).some(({ text, isCommitted }) => isCommitted && text === value),
  );
}

/** These nodes of the conflict store hold exactly these values, such as `1 2`. */
export function holds(nodes: string, values: string): Fact {
  return each(
    nodes,
    (host) =>
      valuesOf(host)
        .map(({ text }) => text)
        .sort()
        .join(' ') === values,
  );
}

/** A note of the session contains this text. */
export function noted(part: string): Fact {
  return ({ notes }) => notes.some(({ text }) => text.includes(part));
}

/** The latest move is this long ago. */
export function waited(ms: number): Fact {
  return ({ options, nowMs }) => nowMs >= (options.moves?.at(-1)?.atMs ?? 0) + ms;
}

export const hasNoLeader: Fact = ({ leader }) => leader === undefined;

/** n1 leads, and all five nodes have committed its first entry. */
export const isSettled: Fact = all(isIn('n1', 'leader'), hasCommitted(FIVE, '★'));

/** No other nodes than these have asked for votes so far. */
export function onlyAsked(nodes: string): Fact {
  return ({ notes }) =>
    notes.every(({ node = '', rule }) => rule?.guard !== 'mayCampaign' || nodes.includes(node));
}
