import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import { isRequestType, type RequestType } from './actor-requests.ts';

/**
 * This chart is the life cycle of a durable actor at its owner, the node that currently runs it. The chart decides
 * which requests, messages and timers run the user's machine, and what happens when a step fails. The owner carries out
 * the chart's effects: it commits them to its store, and only then responds or starts anything.
 */

/** Why an actor takes a step. */
export type CauseType =
  /** A request of a client. Unlike the other causes, it can be refused, because its client gets a response. */
  | RequestType
  /** An event from another actor. It stays in the outbox, a durable queue, until this actor can take it. */
  | 'message'
  /** A timer is due, or an invocation has sent an event or has ended. */
  | 'timer'
  | 'invocation'
  /** A new owner has found the actor with open invocations, or suspended. */
  | 'recover';

export type DurableActorContext = {
  /** Whether actors of this type must be created explicitly: by `create`, or by a request that has an input. */
  readonly isExplicit: boolean;
  /** The cause of the running step, and the state before it; null between steps. */
  readonly step: { readonly cause: CauseType; readonly from: Resting } | null;
};

/** The states in which an actor rests between steps. Only these can be stored. */
export type Resting = 'absent' | 'active' | 'paused' | 'done' | 'suspended';

export type DurableActorEvent =
  | { readonly type: 'create' }
  /**
   * A client sends an event. `hasInput` says that it has also given an input, with which a missing actor is created in
   * the same step.
   */
  | { readonly type: 'send'; readonly hasInput: boolean }
  /** An operator repeats what has failed: the step of a suspended actor, and the delivery of dead letters. */
  | { readonly type: 'retry'; readonly hasDeadLetters: boolean }
  | { readonly type: 'pause' }
  | { readonly type: 'resume' }
  | { readonly type: 'replace' }
  /** An operator fires a timer before it is due. */
  | { readonly type: 'fire' }
  /** An operator discards the dead letters. */
  | { readonly type: 'discard' }
  | { readonly type: 'remove' }
  /** An operator has the actor rewritten for the current version of its machine, without sending it an event. */
  | { readonly type: 'migrate' }
  /** An event from another actor or from SQL. Only the latter can have an input. */
  | { readonly type: 'message'; readonly hasInput: boolean }
  | { readonly type: 'timer' }
  | { readonly type: 'invocation' }
  /** A new owner has found the actor. `isOutdated` says that an earlier version of its machine has stored it. */
  | { readonly type: 'recover'; readonly isOutdated: boolean }
  /** The machine has taken the event, or has ignored a message that it knows. Its new state can be stored. */
  | { readonly type: 'step.taken'; readonly isFinal: boolean }
  /** The machine has no enabled transition for the event. */
  | { readonly type: 'step.ignored' }
  /** The deployed code does not know the message, or the message was sent from SQL and the machine did not apply it. */
  | { readonly type: 'step.unknown' }
  /** The machine has thrown, has passed its deadline, or has a value that cannot be stored. */
  | { readonly type: 'step.failed' }
  /**
   * The deployed code cannot read the stored actor, because a later version has written it, a migration is missing, or
   * its state is unknown.
   */
  | { readonly type: 'step.unreadable' };

export type DurableActorEffect =
  /** Load the actor into XState, give it the event, and report the end with a `step` event. */
  | { readonly type: 'run' }
  /** Commit the new state, with its timers, invocations and outgoing events. */
  | { readonly type: 'write' }
  /** Commit the stored state again, marked as suspended, with the reason. */
  | { readonly type: 'suspend' }
  /** Commit the state, marked as paused. */
  | { readonly type: 'pause' }
  /** Commit the deletion of the actor and of the events that wait for it. */
  | { readonly type: 'erase' }
  /** Respond to the client with an error. The actor stays as it is. */
  | { readonly type: 'refuse' }
  /** Leave the message in the outbox, together with all later messages for this actor. */
  | { readonly type: 'hold' }
  /**
   * Set the message aside as a dead letter, until a retry or a new owner delivers it again. Later messages overtake it.
   */
  | { readonly type: 'keep' }
  /** Commit the deletion of the dead letters. */
  | { readonly type: 'discard' };

const { update, effects, guard } = chartActions<DurableActorContext, DurableActorEvent, DurableActorEffect>();

const beginStepFrom = (from: Resting) =>
  update((_context, { type }) => ({ step: { cause: type as CauseType, from } }));
const cameFrom = (from: Resting) => guard(({ step }) => step?.from === from);

export const durableActorMachine = setup({
  types: {
    context: {} as DurableActorContext,
    events: {} as DurableActorEvent,
    emitted: {} as DurableActorEffect,
    input: {} as { readonly isExplicit: boolean },
  },
  actions: {
    beginFirstStep: beginStepFrom('absent'),
    beginStep: beginStepFrom('active'),
    beginRetry: beginStepFrom('suspended'),
    beginPausedStep: beginStepFrom('paused'),
    beginDoneStep: beginStepFrom('done'),
    endStep: update(() => ({ step: null })),
    run: effects(() => [{ type: 'run' }]),
    write: effects(() => [{ type: 'write' }]),
    suspend: effects(() => [{ type: 'suspend' }]),
    pause: effects(() => [{ type: 'pause' }]),
    erase: effects(() => [{ type: 'erase' }]),
    refuse: effects(() => [{ type: 'refuse' }]),
    hold: effects(() => [{ type: 'hold' }]),
    keep: effects(() => [{ type: 'keep' }]),
    discard: effects(() => [{ type: 'discard' }]),
    refuseRequest: effects(({ step }) => (isRequestType(step?.cause) ? [{ type: 'refuse' }] : [])),
    holdMessage: effects(({ step }) => (step?.cause === 'message' ? [{ type: 'hold' }] : [])),
  },
  guards: {
    mayCreate: guard('send', 'message', ({ isExplicit }, { hasInput }) => hasInput || !isExplicit),
    isOutdated: guard('recover', (_context, { isOutdated }) => isOutdated),
    hasDeadLetters: guard('retry', (_context, { hasDeadLetters }) => hasDeadLetters),
    isFinal: guard('step.taken', (_context, { isFinal }) => isFinal),
    /**
     * Whether this is a step of an active actor for which no client waits. If such a step fails, the actor is
     * suspended, because a refusal would reach no client, and the timer, invocation or message would be lost.
     */
    hasNoClient: guard(({ step }) => step?.from === 'active' && !isRequestType(step.cause)),
    staysPaused: guard(({ step }) => step?.from === 'paused' && step.cause !== 'resume'),
    wasPaused: cameFrom('paused'),
    wasDone: cameFrom('done'),
    wasAbsent: cameFrom('absent'),
    wasSuspended: cameFrom('suspended'),
  },
}).createMachine({
  id: 'durable-actor',
  description: "One actor of a user's machine, from its creation to its deletion.",
  context: ({ input }) => ({ isExplicit: input.isExplicit, step: null }),
  initial: 'absent',
  on: {
    create: { actions: 'refuse' },
    send: { actions: 'refuse' },
    retry: { actions: 'refuse' },
    pause: { actions: 'refuse' },
    resume: { actions: 'refuse' },
    replace: { actions: 'refuse' },
    fire: { actions: 'refuse' },
    discard: { actions: 'discard' },
    migrate: { actions: 'refuse' },
    remove: { target: '.absent', actions: 'erase' },
  },
  states: {
    absent: {
      description: 'The actor does not exist. If its first step fails, nothing is created.',
      on: {
        create: { target: 'stepping', actions: 'beginFirstStep' },
        send: { guard: 'mayCreate', target: 'stepping', actions: 'beginFirstStep' },
        message: [{ guard: 'mayCreate', target: 'stepping', actions: 'beginFirstStep' }, { actions: 'hold' }],
      },
    },
    active: {
      description: 'Accepts events, and runs its timers and invocations.',
      on: {
        send: { target: 'stepping', actions: 'beginStep' },
        message: { target: 'stepping', actions: 'beginStep' },
        timer: { target: 'stepping', actions: 'beginStep' },
        invocation: { target: 'stepping', actions: 'beginStep' },
        recover: { target: 'stepping', actions: 'beginStep' },
        retry: { guard: 'hasDeadLetters', target: 'stepping', actions: 'beginStep' },
        pause: { target: 'paused', actions: 'pause' },
        resume: { target: 'stepping', actions: 'beginStep' },
        replace: { target: 'stepping', actions: 'beginStep' },
        fire: { target: 'stepping', actions: 'beginStep' },
        migrate: { target: 'stepping', actions: 'beginStep' },
      },
    },
    paused: {
      description: 'Paused by an operator. It refuses events, and its timers and invocations are on hold.',
      on: {
        pause: { actions: 'pause' },
        resume: { target: 'stepping', actions: 'beginPausedStep' },
        replace: { target: 'stepping', actions: 'beginPausedStep' },
        migrate: { target: 'stepping', actions: 'beginPausedStep' },
        message: { actions: 'hold' },
      },
    },
    stepping: {
      description: "The user's code runs, once, on a copy of the stored state.",
      entry: 'run',
      on: {
        'step.taken': [
          { guard: 'isFinal', target: 'done', actions: ['write', 'endStep'] },
          { guard: 'staysPaused', target: 'paused', actions: ['write', 'pause', 'endStep'] },
          { target: 'active', actions: ['write', 'endStep'] },
        ],
        'step.ignored': { target: 'unchanged', actions: 'refuseRequest' },
        'step.unknown': { target: 'unchanged', actions: 'keep' },
        'step.failed': [
          {
            guard: 'hasNoClient',
            target: 'suspended',
            actions: ['suspend', 'holdMessage', 'endStep'],
            description: 'The timer, invocation or message is kept, so that a retry processes it again.',
          },
          { target: 'unchanged', actions: ['refuseRequest', 'holdMessage'] },
        ],
        'step.unreadable': {
          target: 'unchanged',
          actions: ['refuseRequest', 'holdMessage'],
          description: 'The actor resumes once compatible code is deployed.',
        },
      },
    },
    unchanged: {
      description: 'The copy is discarded, and the stored state stays as it is.',
      exit: 'endStep',
      always: [
        { guard: 'wasAbsent', target: 'absent' },
        { guard: 'wasSuspended', target: 'suspended' },
        { guard: 'wasPaused', target: 'paused' },
        { guard: 'wasDone', target: 'done' },
        { target: 'active' },
      ],
    },
    suspended: {
      description:
        'A step has failed. The actor keeps its previous state, and its timers and invocations are on hold.',
      on: {
        retry: { target: 'stepping', actions: 'beginRetry' },
        resume: { target: 'stepping', actions: 'beginRetry' },
        replace: { target: 'stepping', actions: 'beginRetry' },
        recover: { guard: 'isOutdated', target: 'stepping', actions: 'beginRetry' },
        message: { actions: 'hold' },
      },
    },
    done: {
      description:
        'The machine has reached its final state. As in XState, it ignores events from other actors.',
      on: {
        replace: { target: 'stepping', actions: 'beginDoneStep' },
        message: { target: 'stepping', actions: 'beginDoneStep' },
        migrate: { target: 'stepping', actions: 'beginDoneStep' },
      },
    },
  },
});
