/** Identifies the attempt of an invocation that has emitted a progress event, and the event's place in that attempt. */
export type ProgressMark = {
  /** The same for all events of one attempt. It differs after a retry or a restart, and for each other invocation. */
  readonly attemptId: string;
  /** The number of the attempt within its invocation, from 1. */
  readonly attempt: number;
  /** The number of events, of any type, that the attempt has emitted before this one. */
  readonly position: number;
};
