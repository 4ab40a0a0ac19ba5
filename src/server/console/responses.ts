import type { Json } from '../../../machines/util/index.ts';
import type { SentCause, SentExplanation, SentSnapshot } from '../../client/snapshots.ts';
import type { CountGroup } from '../../client/wire/actor-lists.ts';
import type { Members } from '../../core/replica/index.ts';
import type { StateValue } from '../../core/trace/index.ts';

/** The responses of a node, as docs/http.md describes them. Times are in milliseconds since 1970. */

export type Chart = {
  readonly type: string;
  readonly version: string | null;
  readonly hash: string;
  /** The names of its `meta.indexes`. */
  readonly indexes: readonly string[];
};
export type Charts = {
  readonly items: readonly Chart[];
  readonly files: readonly string[];
  /** The node's time zone, such as `Asia/Tokyo`. */
  readonly timeZone: string;
  readonly isReadOnly: boolean;
};

export type StateGroup = CountGroup<StateValue>;
export type ListPage<Item, Next> = { readonly items: readonly Item[]; readonly next: Next | null };

type Snapshot = SentSnapshot & { readonly output: Json };
/** The earlier version, or an empty text for none, if this step or read has migrated the actor. */
type Migration = { readonly migratedFrom?: string };
export type SentStep = Snapshot & SentCause & Migration;

/** The dead letters of an actor. Both fields are left out without any. */
export type DeadLetterFields = Pick<SentExplanation, 'deadLetters' | 'deadLetterCount'>;

export type ActorResponse = Snapshot &
  SentExplanation &
  Migration & {
    /** The code cannot load the actor. Its status is then `error`. */
    readonly incompatible?: true;
    /** The `authorize` hook hides parts of the actor, so this client cannot replace its context. */
    readonly redacted?: true;
    readonly accepts: readonly string[];
    readonly children: readonly {
      id: string;
      src: string;
      value: StateValue;
      context?: Json;
      parent?: string;
      ended: boolean;
    }[];
  };

export type RaftMembers = Pick<Members, 'leader' | 'voters' | 'learners' | 'unreachable'> &
  Partial<Pick<Members, 'match'>>;

/** `store` is left out by the Raft store, and only the conflict store has a `mode`. */
export type Health = {
  readonly node: string;
  readonly store?: 'postgres' | 'conflict';
  readonly mode?: string;
};
