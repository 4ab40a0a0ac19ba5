import { setup } from 'xstate';
import { chartActions } from '../chart.ts';
import { createRequestContext, type RequestContext, type RequestInput } from './context.ts';
import type { RequestEffect, RequestEvent } from './events.ts';
import { removeSettled, reportsAll, respondToAll, respondToSome } from './responses.ts';

/**
 * The request chart follows a client's request at the node that received it, and decides whether an error is definite.
 * The client gets a definite error only if no log can contain its request. Once a write has been forwarded, nothing can
 * prove that any more: the network may carry two copies, and a leader that refuses one may have appended the other.
 *
 * Requests of one kind that arrive together share one chart, because one message carries them. Each has its own
 * response.
 */
const { update, effects, guard } = chartActions<RequestContext, RequestEvent, RequestEffect>();

export const requestMachine = setup({
  types: {
    context: {} as RequestContext,
    events: {} as RequestEvent,
    emitted: {} as RequestEffect,
    input: {} as RequestInput,
  },
  actions: {
    recordForward: update('forward.due', (_context, { nowMs }) => ({ forwardedMs: nowMs })),
    removeSettled: update('outcomes.received', removeSettled),
    forward: effects(() => [{ type: 'forward' }]),
    respondToSome: effects('outcomes.received', respondToSome),
    refuse: effects('deadline.passed', 'queue.full', 'node.failed', (context, event) =>
      respondToAll(context, event, true),
    ),
    reportUnknown: effects('deadline.passed', 'node.failed', (context, event) =>
      respondToAll(context, event, false),
    ),
  },
  guards: {
    /** The requests are reads, which enter no log. */
    isRead: guard(({ kind }) => kind === 'read'),
    /** The requests are deduplicated, so they are safe to resend. Admin requests are not. */
    isRepeatable: guard(({ kind }) => kind !== 'admin'),
    /** These outcomes settle all requests of the batch that are still open. */
    reportsAll: guard('outcomes.received', reportsAll),
  },
}).createMachine({
  id: 'request',
  description: 'A client request, from its arrival to its single response.',
  context: createRequestContext,
  initial: 'inNoLog',
  states: {
    inNoLog: {
      description: 'No log can contain the request: no leader has received it, or it is a read.',
      on: {
        'forward.due': [
          { guard: 'isRead', actions: ['recordForward', 'forward'] },
          { target: 'perhapsInLog', actions: ['recordForward', 'forward'] },
        ],
        'outcomes.received': [
          { guard: 'reportsAll', target: 'responded', actions: 'respondToSome' },
          { actions: ['respondToSome', 'removeSettled'] },
        ],
        'deadline.passed': { target: 'refused', actions: 'refuse' },
        'queue.full': { target: 'refused', actions: 'refuse' },
        'node.failed': { target: 'refused', actions: 'refuse' },
      },
    },
    perhapsInLog: {
      description: 'A leader may have received the request, and may still apply it.',
      on: {
        'forward.due': { guard: 'isRepeatable', actions: ['recordForward', 'forward'] },
        'outcomes.received': [
          { guard: 'reportsAll', target: 'responded', actions: 'respondToSome' },
          { actions: ['respondToSome', 'removeSettled'] },
        ],
        'deadline.passed': { target: 'unknown', actions: 'reportUnknown' },
        'node.failed': { target: 'unknown', actions: 'reportUnknown' },
      },
    },
    responded: {
      type: 'final',
      description: 'The client has received the outcome that the leader reported.',
    },
    refused: {
      type: 'final',
      description:
        'The client has received error 11: the operation was not applied and never will be. It is safe to retry.',
    },
    unknown: {
      type: 'final',
      description:
        'The client has received error 0 or 13: the operation may have been applied, or may be applied later.',
    },
  },
});
