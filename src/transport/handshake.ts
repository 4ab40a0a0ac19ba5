import * as v from 'valibot';
import type { DatedAddresses } from './address-book.ts';

const ADDRESSES = v.record(v.string(), v.object({ address: v.string(), since: v.number() }));
const FORMAT_NUMBER = v.pipe(v.number(), v.integer());
/** All releases must read each other's handshake, so it may only gain optional fields. */
const HANDSHAKE = v.object({
  /** The format that the node writes. */
  format: FORMAT_NUMBER,
  /** The newest format that it supports. */
  newestFormat: FORMAT_NUMBER,
  cluster: v.string(),
  from: v.string(),
  /** The node that should be at the other end. */
  to: v.string(),
  /** A random name for this start of the node. */
  start: v.string(),
  /** Large messages have a connection of their own. */
  lane: v.picklist(['main', 'large']),
  addresses: ADDRESSES,
});

/** The first line of each end of a connection. */
export type Handshake = v.InferOutput<typeof HANDSHAKE>;
export type Lane = Handshake['lane'];

/** @returns the reason, as a text, if the value is not a handshake */
export function readHandshake(value: unknown): Handshake | string {
  const result = v.safeParse(HANDSHAKE, value);
  return result.success ? result.output : 'its handshake is malformed';
}

/** @returns null if the value contains no addresses */
export function readAddresses(value: unknown): DatedAddresses | null {
  const result = v.safeParse(ADDRESSES, value);
  return result.success ? result.output : null;
}
