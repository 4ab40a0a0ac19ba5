import * as v from 'valibot';

const ADDRESSES = v.record(v.string(), v.object({ address: v.string(), since: v.number() }));
const FORMAT_NUMBER = v.pipe(v.number(), v.integer());
/** All releases must read each other's handshake, so it may only gain optional fields. */
const HANDSHAKE = v.object({
  /** The format that the node writes. */
  format: FORMAT_NUMBER,
  /** The newest format that it supports. */
  newestFormat: FORMAT_NUMBER,
  cluster: v.string(),
  /** The cluster's random id. A node without data lacks it until it has met its cluster. */
  clusterId: v.optional(v.string()),
  from: v.string(),
  /** The node that should be at the other end. */
  to: v.string(),
  /** A random name for this start of the node. */
  start: v.string(),
  /** Large messages have a connection of their own. */
  lane: v.picklist(['main', 'large']),
  addresses: ADDRESSES,
});

/** The first frame of each end of a connection. */
export type Handshake = v.InferOutput<typeof HANDSHAKE>;
export type Lane = Handshake['lane'];

/** @returns the reason, as a text, if the value is not a handshake */
export function readHandshake(value: unknown): Handshake | string {
  const result = v.safeParse(HANDSHAKE, value);
  return result.success ? result.output : 'its handshake is malformed';
}

const ANNOUNCEMENT = v.pick(HANDSHAKE, ['clusterId', 'addresses']);

/** The part of a handshake that can change while the connection is open. */
export type Announcement = v.InferOutput<typeof ANNOUNCEMENT>;

/** @returns null if the value is malformed */
export function readAnnouncement(value: unknown): Announcement | null {
  const result = v.safeParse(ANNOUNCEMENT, value);
  return result.success ? result.output : null;
}

const IDENTITY = v.object({ id: v.string(), start: v.string() });

/** The names of a node and of its present start. */
export type PeerIdentity = v.InferOutput<typeof IDENTITY>;

export function isIdentity(value: unknown): value is PeerIdentity {
  return v.is(IDENTITY, value);
}
