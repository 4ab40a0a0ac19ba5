import type { MaelstromEvent } from '../../../machines/maelstrom/events.ts';
import { type Fields, isCount } from './values.ts';

/**
 * What the `id` in the envelope of `init` shows. Maelstrom numbers all messages of a test from 0, and a test begins with
 * one `init` and one reply for each node. So an `init` with a higher id restarts its node within the test.
 */

export type InitReceived = Extract<MaelstromEvent, { type: 'init.received' }>;

/** The lowest id that an `init` at the start of a test cannot have. */
export function firstLateId({ nodeIds }: InitReceived): number {
  return 2 * nodeIds.length;
}

/** Whether this `init` begins a test (true) or restarts a node (false); undefined if it has no id. */
export function isFirstStart(init: InitReceived): boolean | undefined {
  return init.envelopeId === undefined ? undefined : init.envelopeId < firstLateId(init);
}

/**
 * Whether a client sent a request before the `init` that has restarted this node. Maelstrom queues such requests while
 * the node is down.
 *
 * Another harness may number its messages differently, so a low id is not enough. Maelstrom also opens a new client for
 * each `init`, and names its clients c0, c1 and so on, so the request must come from an earlier client.
 */
export function isFromBeforeRestart(init: InitReceived, { id, src }: Fields): boolean {
  if (!isCount(id) || id >= (init.envelopeId ?? 0) || isFirstStart(init)) return false;
  return numberOfClient(src) < numberOfClient(init.client);
}

/** NaN for a name that is not a client's. */
export function numberOfClient(name: unknown): number {
  return Number(/^c(\d+)$/.exec(String(name))?.[1]);
}
