/** A JSON value. The checkers import nothing from other folders, so that checkers and checked code share nothing. */
export type Json = null | boolean | number | string | readonly Json[] | { readonly [name: string]: Json };

/**
 * One line of a history: the invocation or the completion of an operation. The types are those of Jepsen: `ok` means
 * that it happened, `fail` that it did not happen and never will, and `info` that the outcome is unknown. After an
 * `info` the process has ended, and its client continues with a new process number.
 *
 * Some `fail`s are observations. A node that refuses a cas has read the register at one moment between invocation and
 * completion. Such a refusal is recorded as `fail` with the `error` `key-does-not-exist` (the key was absent at
 * that moment) or `precondition-failed` (it had another value than `from`), and is checked like a read. The
 * same holds for a read that fails with `key-does-not-exist`. A `fail` with any other `error`, or none, is no
 * observation.
 */
export type HistoryEvent = {
  /** The position in the history, from 0, strictly increasing. Only this decides the order of events. */
  readonly index: number;
  /** Milliseconds since the run began, with a fraction. Never decreases. */
  readonly timeMs: number;
  /** The client process, or `nemesis` for faults. */
  readonly process: number | 'nemesis';
  readonly type: EventType;
  /**
   * The operation: `read`, `write` or `cas`. A `ryw_read` need not be linearizable, only as recent as its session; a
   * follower may serve it. For the nemesis, the name of the fault. In a conflict store, a `read` returns a list of
   * values, a `final_read` takes place after all faults are over, and a `delete` has a value that identifies it and
   * is not stored.
   */
  readonly f: string;
  /** The register; absent for the nemesis. */
  readonly key?: Json;
  /**
   * read: the value that was read (on ok). write: the value. cas: [from, to]. nemesis: a description of the fault.
   */
  readonly value?: Json;
  /** On the invocation of a cas: if the key is absent, the cas writes `to`, whatever `from` is. */
  readonly createIfNotExists?: true;
  /** On an invocation: the name under which nodes know the client, such as `c3`. It outlasts an `info`. */
  readonly client?: string;
  /** The node that got the request. */
  readonly node?: string;
  /** On fail and info: the reason. `KEY_DOES_NOT_EXIST` and `PRECONDITION_FAILED` mark a failed cas as an observation. */
  readonly error?: string;
  /**
   * The session of the client, on the invocation; a completion may repeat it. A session continues after an `info`,
   * under a new process number. An operation without it belongs to no session, and has no effect on the checks of
   * later reads.
   */
  readonly session?: string;
  /** On an invocation: the token that was sent with the request. The reply must not have a lower index. */
  readonly token?: number;
  /**
   * On ok: the log index in the reply. write, cas: the index of the entry. read, ryw_read: the value is that of the
   * key after exactly the log's first `shownIndex` entries.
   */
  readonly shownIndex?: number;
  /** On ok: the node that served it, if the reply names it. */
  readonly servedBy?: string;
  /** On ok of a ryw_read: how long the node waited until its state was recent enough, in milliseconds. */
  readonly waitedMs?: number;
  /** On a write or delete in a conflict store: the values that its client had read. The write replaces them. */
  readonly saw?: readonly Json[];
  /** On ok in a conflict store with timestamps: the timestamp of the write, in seconds. */
  readonly ts?: number;
};

export type Period = { readonly fromMs: number; readonly toMs: number };

export const EVENT_TYPES = ['invoke', 'ok', 'fail', 'info'] as const;
/** @useDeclaredType */
export type EventType = (typeof EVENT_TYPES)[number];

/** The `error` of a read or cas that found no key (Maelstrom's error 20). */
export const KEY_DOES_NOT_EXIST = 'key-does-not-exist';
/** The `error` of a cas that found another value than `from` (Maelstrom's error 22). */
export const PRECONDITION_FAILED = 'precondition-failed';

/**
 * Whether the cluster served the operation: it took effect, or the register refused it (see {@link HistoryEvent}).
 */
export function hasDefiniteResult({ type, error }: Pick<HistoryEvent, 'type' | 'error'>): boolean {
  return (
    type === 'ok' || (type === 'fail' && (error === KEY_DOES_NOT_EXIST || error === PRECONDITION_FAILED))
  );
}

/** A history that is not valid, and so cannot be checked. The message names the event and the field. */
export class HistoryError extends Error {
  /** The invalid field, as named in {@link HistoryEvent}; absent when the whole line is invalid. */
  readonly field: string | undefined;

  constructor(place: string, field: string | undefined, problem: string) {
    super(`${place}: ${field === undefined ? '' : `field "${field}" `}${problem}`);
    this.name = 'HistoryError';
    this.field = field;
  }
}
