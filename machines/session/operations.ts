import type { Json } from '../json.ts';

/** A read from any replica that has applied everything that the client has seen. */
export type RywReadOperation = {
  readonly type: 'ryw_read';
  readonly key: Json;
  /**
   * The client's token: the response must not be older than this index. Null if the node remembers the token for the
   * client.
   */
  readonly lastWriteIndex: number | null;
  readonly preferFollower: boolean;
};

/** The outcome of a `ryw_read`, which this node or the leader has served. `written` is that of a `read_ok`. */
export type RywOutcome =
  | {
      readonly type: 'ryw_read_ok';
      readonly value: Json;
      readonly written?: number;
      readonly servedBy: string;
      /** The index that the serving node had applied. */
      readonly index: number;
      /** How long the read has waited for this index. */
      readonly waitedMs: number;
      readonly reason: null;
    }
  | {
      readonly type: 'ryw_read_ok';
      readonly value: Json;
      readonly written?: number;
      readonly servedBy: string;
      readonly index: number;
      readonly waitedMs: null;
      readonly reason: 'leader_preferred' | 'follower_behind_redirected_to_leader';
    };
