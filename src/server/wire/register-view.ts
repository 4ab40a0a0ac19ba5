import type { Json } from '../../../machines/util/index.ts';

/** One key, described as the state of a register statechart, for the web console to draw. */
export type Register = {
  readonly chart: 'linear-register' | 'lww-register' | 'siblings-register';
  /** The name of the active state in `chart`. */
  readonly state: string;
  /**
   * The key's current values. Each has the version of the write that stored it: a log index (Raft), a timestamp in
   * seconds (last write wins), or a version vector.
   */
  readonly versions: readonly ({ readonly value: Json } & (
    | { readonly index: number }
    | { readonly ts: number }
    | { readonly vector: { readonly [actor: string]: number } }
  ))[];
  /**
   * In version-vector mode only: the causal context. A client that sends this context with a write replaces all the
   * values in `versions`.
   */
  readonly context?: string;
  /** The id of the key's lease, if it has one. Under a hook, it is `hidden` for a lease without an owner. */
  readonly lease?: string;
};
