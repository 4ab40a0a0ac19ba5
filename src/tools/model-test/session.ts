import type { AnyEventObject } from 'xstate';
import type { Draw } from '../paths/clock.ts';
import type { TestPath } from './test-path.ts';

/** A timer of the implementation. Its due time counts from the start of the path. */
export type PendingTimer = { readonly dueMs: number; readonly delayMs: number; readonly repeats: boolean };

/** An implementation on one path. A method rejects with what the implementation throws. */
export type Session = {
  start(): Promise<void>;
  /** Sets the random numbers that the implementation gets next. */
  supply(draws: readonly Draw[]): Promise<void> | void;
  send(event: AnyEventObject): Promise<void>;
  /** Calls a function as a part of the implementation, so that a promise which it rejects counts as the implementation's. */
  enter<T>(call: () => T): T;
  /** Advances the clock, and resolves when the implementation has done all that it can do by then. */
  wait(waitMs: number): Promise<void>;
  read(): unknown;
  listTimers(): readonly PendingTimer[];
  /** Whether the path has gone on before a promise of `send` had settled. */
  readonly hasHurried?: boolean;
  /** Sentences about what else than a bug may explain a difference now. */
  listCauses?(): string[];
  /** The events that an XState actor has emitted since the last call. */
  takeEmitted?(): AnyEventObject[];
  /** Crashes the node of a protocol, and starts it again with its durable fields. */
  restart?(): Promise<void>;
  stop(): Promise<void>;
};

/** The first step after which an implementation differs from its machine. */
export type Mismatch = {
  readonly path: TestPath;
  readonly text: string;
  /** What the implementation has thrown. */
  readonly cause?: unknown;
  /** Sentences about what else than a bug may explain it. */
  readonly causes: readonly string[];
  /** Whether the path has gone on before a promise of `send` had settled. */
  readonly hasHurried: boolean;
};

/** A fault of the test, and not of the implementation. Shorter paths would not explain it. */
export class HarnessError extends TypeError {}
