import { EMPTY_VECTOR, join, type VersionVector } from '../../../../machines/clocks/version-vector.ts';
import type { Json } from '../../../../machines/util/json.ts';

/**
 * A strategy decides which of two versions of a key survives. All strategies have this interface, so that they can
 * run the same schedules.
 */
export type Strategy = {
  /** The name on the command line. */
  readonly name: string;
  readonly title: string;
  /** The rule of the strategy in one sentence. */
  readonly idea: string;
  /** Its colour in all plots, after Okabe & Ito (2008), whose colours colour-blind people can distinguish. */
  readonly colour: string;
  /** A node that has lost its memory gets a new name for its events. */
  readonly countsIncarnations?: true;
  createReplica(setup: ReplicaSetup): Replica;
  /** The context of a client that has seen what both contexts cover. */
  joinContexts(a: Context, b: Context): Context;
};

export type ReplicaSetup = {
  readonly node: string;
  readonly nodes: readonly string[];
  /** The number of the node's incarnation, from 1. It increases when the node loses its memory. */
  readonly incarnation: number;
  readonly settings: StrategySettings;
};

/** The settings of some strategies. Times are in milliseconds. */
export type StrategySettings = {
  /** How far a received timestamp may be ahead of the node's clock (hybrid clocks). */
  readonly maxDriftMs: number;
  /** The most entries of a vector before the oldest ones are removed (pruned vectors). */
  readonly maxEntries: number;
  /** The assumed maximum error of a node's clock (commit-wait). */
  readonly uncertaintyMs: number;
};

/**
 * The context that a client gets with a reply, and sends with its next write. The client does not interpret it. Null:
 * it has seen nothing.
 */
export type Context = Json;

export type LabWrite = {
  /** The id of the write, which is also the value that it stores. */
  readonly id: string;
  readonly client: string;
  /** The number of the client's writes, this one included. The client counts them itself. */
  readonly number: number;
  readonly deletes: boolean;
  readonly context: Context;
  /** How far the timestamp is ahead of the node's clock, if the client provides it. */
  readonly aheadMs: number;
};

/** A write that was refused, with the reason, or accepted. */
export type Written =
  | { readonly refused: string }
  | {
      /** The timestamp or vector of the write, for people. */
      readonly stamp: string;
      /** The timestamp in milliseconds since 1970, if the strategy uses time. */
      readonly timestampMs?: number | null;
      /** The vector of the write, if the strategy gives each write one. */
      readonly vector?: VersionVector;
      readonly context: Context;
      /** How long the acknowledgement must wait, and the function that then makes the write visible. */
      readonly waitMs?: number;
      readonly release?: () => void;
    };

export type StampedVersion = {
  /** The id of the write that created it. */
  readonly id: string;
  readonly stamp: string;
};

/** The replica of one key on one node. */
export type Replica = {
  /** @param clockMs the time on the node's own clock, which may be wrong */
  write(write: LabWrite, clockMs: number): Written;
  /** The current versions, in the same order on all replicas; empty if the key was deleted or never written. */
  versions(): readonly StampedVersion[];
  /** The context for a client that reads. */
  context(): Context;
  /**
   * The state to send to another replica; null if it is empty. The same object is returned until the state changes.
   */
  state(): Json;
  /**
   * Merges the state of another replica.
   * @returns the reason for refusing it, or null
   */
  receive(state: Json, clockMs: number): string | null;
  /** The size of the key's metadata, without its values. */
  metadata(): Metadata;
};

export type Metadata = {
  /** The number of timestamps or vector entries in all versions. */
  readonly entries: number;
  /** Their size as JSON. */
  readonly bytes: number;
};

/** Explains the output of `printVector`. */
export const VECTOR_NOTATION =
  'A vector counts writes by client or by node: {alice:2} covers two writes of Alice, and {n1@1:2} two writes at the node n1, in its first incarnation.';

/** A vector for people: `{a:1, b:2}`. */
export function printVector(
  vector: readonly (readonly [name: string, count: number, ...unknown[]])[],
): string {
  return printedVectors.getOrInsertComputed(
    vector,
    () => `{${vector.map((entry) => `${entry[0]}:${entry[1]}`).join(', ')}}`,
  );
}

/** Many replicas show the same vector, which can have hundreds of entries. */
const printedVectors = new WeakMap<object, string>();

/** `joinContexts` of the strategies whose context is a version vector. */
export function joinVectorContexts(a: Context, b: Context): Context {
  return join((a as VersionVector | null) ?? EMPTY_VECTOR, (b as VersionVector | null) ?? EMPTY_VECTOR);
}
