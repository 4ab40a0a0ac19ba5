import type { OpenCall } from './workload.ts';

/** Why a run has failed, as data. Programs read this, and never the message. */
export type FailureCause =
  /** The workload's checker rejects the history. `type` is that of its first anomaly. */
  | { readonly kind: 'anomaly'; readonly type: string }
  /** A property of the user's protocol or scenario, or an invariant of our own nodes, does not hold. */
  | { readonly kind: 'property'; readonly name: string }
  | { readonly kind: 'missing-reply'; readonly call: OpenCall }
  /** No node serves the requests of this type. `unsupported`: the nodes reply with the error 10. */
  | { readonly kind: 'unserved' | 'unsupported'; readonly type: string }
  /** Code has thrown. `origin` is the place, as the first frame of the stack. */
  | { readonly kind: 'error'; readonly origin: string }
  | { readonly kind: 'diverged' | 'growth' | 'malformed-reply' | 'nondeterminism' | 'unavailable' };

export type Failure = { readonly text: string; readonly cause: FailureCause };

/** Ends a simulated run with a failure. */
export class RunFailure extends Error {
  override readonly cause: FailureCause;

  constructor(text: string, cause: FailureCause) {
    super(text);
    this.cause = cause;
  }
}

/** The cause for an exception. That of a chart wraps the one that the user's code has thrown. */
export function causeOfError(error: unknown): FailureCause {
  if (!(error instanceof Error)) return { kind: 'error', origin: '' };
  if (error.cause instanceof Error) return causeOfError(error.cause);
  return { kind: 'error', origin: /^\s+at (.*)/m.exec(error.stack ?? '')?.[1] ?? error.name };
}
