import * as v from 'valibot';
import type { DatedAddresses } from './address-book.ts';

/** The version of the protocol between nodes. Nodes of different versions refuse each other. */
const VERSION = 1;

const ADDRESSES = v.record(v.string(), v.object({ address: v.string(), since: v.number() }));
const HANDSHAKE = v.object({
  version: v.literal(VERSION),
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

export function handshake(fields: Omit<Handshake, 'version'>): Handshake {
  return { version: VERSION, ...fields };
}

/** @returns the reason, as a text, if the value is not a handshake of this version */
export function readHandshake(value: unknown): Handshake | string {
  const version = v.safeParse(v.object({ version: v.number() }), value);
  if (version.success && version.output.version !== VERSION) {
    const versions = `${version.output.version} and ${VERSION}`;
    return `the nodes speak versions ${versions} of their protocol: run the same version of actorum on all of them`;
  }
  const result = v.safeParse(HANDSHAKE, value);
  return result.success ? result.output : 'its handshake is malformed';
}

/** @returns null if the value contains no addresses */
export function readAddresses(value: unknown): DatedAddresses | null {
  const result = v.safeParse(ADDRESSES, value);
  return result.success ? result.output : null;
}
