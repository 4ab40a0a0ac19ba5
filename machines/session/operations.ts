import type { Json } from '../util/json.ts';

/** A read-your-writes read. Any replica may serve it once it has applied everything that the client has seen. */
export type RywReadOperation = {
  readonly type: 'ryw_read';
  readonly key: Json;
  /**
   * The client's session token: the read must see the state at this log index or a later one. If it is null, the node
   * uses the token that it keeps for this client.
   */
  readonly lastWriteIndex: number | null;
  readonly preferFollower: boolean;
};

/**
 * The outcome of a `ryw_read`. `reason` is null if this node has served the read, and otherwise says why the leader
 * has. `written` is the log index of the key's latest write.
 */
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
