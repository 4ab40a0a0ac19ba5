import type { DurableMeta } from 'actorum/node';
import {
  APICallError,
  type LanguageModel,
  type ModelMessage,
  streamText,
  type ToolCallPart,
  type ToolResultPart,
  type ToolSet,
} from 'ai';
import { assign, fromPromise, setup } from 'xstate';
import { z } from 'zod';
import { createFakeModel } from './fake-model.ts';
import { findOpenCall } from './tool-calls.ts';

/** A support agent for a shop. The machine runs the loop, so each answer, approval and tool result is a stored step. */

const Order = z.object({ order: z.string() });

/** These tools have no `execute`. The SDK therefore returns their calls, and the machine runs them. */
const tools: ToolSet = {
  lookUp: { description: 'Looks up an order', inputSchema: Order },
  refund: { description: 'Refunds an order', inputSchema: Order },
};

const Question = z.object({
  text: z.string().min(1),
  image: z.object({ data: z.instanceof(Uint8Array), mediaType: z.string() }).optional(),
});

type Context = { messages: ModelMessage[]; problem: string | null };
type Token = { type: 'token'; text: string };

/** Calls the model once. It emits each token, and returns the new messages. */
export function createAnswer(model: LanguageModel) {
  return fromPromise<ModelMessage[], ModelMessage[], Token>(async ({ input: messages, emit, signal }) => {
    // Actorum retries and logs failures, so the SDK does neither.
    const result = streamText({ model, tools, messages, abortSignal: signal, maxRetries: 0, onError() {} });
    for await (const part of result.stream) {
      if (part.type === 'text-delta') emit({ type: 'token', text: part.text });
      if (part.type === 'error') throw part.error;
    }
    return await result.responseMessages;
  });
}

/** Returns how long a provider's `Retry-After` header asks to wait, or undefined if the error has none. */
function findRetryAfterMs(error: unknown): number | undefined {
  const seconds = APICallError.isInstance(error)
    ? Number(error.responseHeaders?.['retry-after'])
    : Number.NaN;
  return seconds >= 0 ? 1000 * seconds : undefined;
}

const runTool = fromPromise<string, ToolCallPart>(async ({ input: call, self }) => {
  const { order } = Order.parse(call.input);
  if (call.toolName === 'lookUp') return `Order ${order} is a teapot for 24 euros, delivered on Monday.`;
  // A failover may run this again. Give `self.id` to the payment provider as the idempotency key.
  return `Order ${order} is refunded, with the reference ${self.id}.`;
});

function toMessage({ text, image }: z.infer<typeof Question>): ModelMessage {
  const files = image === undefined ? [] : [{ type: 'file' as const, ...image }];
  return { role: 'user', content: [{ type: 'text', text }, ...files] };
}

export const agent = setup({
  types: {
    context: {} as Context,
    events: {} as
      | ({ type: 'ASK' } & z.infer<typeof Question>)
      | { type: 'STOP' }
      | { type: 'APPROVE' | 'DENY'; toolCallId: string },
    emitted: {} as Token,
  },
  schemas: {
    events: {
      ASK: Question,
      STOP: z.object({}),
      APPROVE: z.object({ toolCallId: z.string() }),
      DENY: z.object({ toolCallId: z.string() }),
    },
  },
  actors: { answer: createAnswer(createFakeModel()), runTool },
  guards: {
    needsApproval: ({ context }) => findOpenCall(context.messages)?.toolName === 'refund',
    hasOpenCall: ({ context }) => findOpenCall(context.messages) !== undefined,
    hasToolResults: ({ context }) => context.messages.at(-1)?.role === 'tool',
    // A late click must not approve the next call.
    namesOpenCall: ({ context, event }) =>
      'toolCallId' in event && event.toolCallId === findOpenCall(context.messages)?.toolCallId,
  },
  actions: {
    append: assign({ messages: ({ context }, added: ModelMessage[]) => [...context.messages, ...added] }),
    closeCall: assign(({ context: { messages } }, output: ToolResultPart['output']) => {
      const { toolCallId, toolName } = findOpenCall(messages) as ToolCallPart;
      const result: ToolResultPart = { type: 'tool-result', toolCallId, toolName, output };
      return { messages: [...messages, { role: 'tool' as const, content: [result] }] };
    }),
  },
}).createMachine({
  id: 'agent',
  meta: {
    sources: { answer: { timeoutMs: 120_000, retries: 2, backoffMs: findRetryAfterMs } },
  } satisfies DurableMeta,
  context: { messages: [], problem: null },
  initial: 'idle',
  states: {
    idle: {
      exit: assign({ problem: null }),
      on: {
        ASK: { target: 'answering', actions: { type: 'append', params: ({ event }) => [toMessage(event)] } },
      },
    },
    answering: {
      invoke: {
        src: 'answer',
        input: ({ context }) => context.messages,
        onDone: { target: 'deciding', actions: { type: 'append', params: ({ event }) => event.output } },
        onError: { target: 'idle', actions: assign({ problem: ({ event }) => String(event.error) }) },
      },
      on: {
        // Exiting the state aborts `signal`, and with it the call to the model.
        // The draft is dropped. A client that could send it back could store any text as the model's answer.
        STOP: 'idle',
      },
    },
    deciding: {
      always: [
        { guard: 'needsApproval', target: 'approving' },
        { guard: 'hasOpenCall', target: 'running' },
        { guard: 'hasToolResults', target: 'answering' },
        { target: 'idle' },
      ],
    },
    approving: {
      on: {
        APPROVE: { guard: 'namesOpenCall', target: 'running' },
        DENY: {
          guard: 'namesOpenCall',
          target: 'deciding',
          actions: { type: 'closeCall', params: { type: 'execution-denied' } },
        },
      },
    },
    running: {
      invoke: {
        src: 'runTool',
        input: ({ context }) => findOpenCall(context.messages) as ToolCallPart,
        onDone: {
          target: 'deciding',
          actions: { type: 'closeCall', params: ({ event }) => ({ type: 'text', value: event.output }) },
        },
        onError: {
          target: 'deciding',
          actions: {
            type: 'closeCall',
            params: ({ event }) => ({ type: 'error-text', value: String(event.error) }),
          },
        },
      },
    },
  },
});
