import { createHash } from 'node:crypto';
import { ReadableStream } from 'node:stream/web';
import { setTimeout } from 'node:timers/promises';
import type { LanguageModel } from 'ai';

/** A model that needs no key and no network. It implements the SDK's interface for providers with a few fixed rules. */

type Model = Extract<LanguageModel, { specificationVersion: 'v4' }>;
type Call = Parameters<Model['doStream']>[0];
type Stream = Awaited<ReturnType<Model['doStream']>>['stream'];
type Part = Stream extends globalThis.ReadableStream<infer P> ? P : never;
type Reply = { readonly text: string; readonly call?: { readonly toolName: string; readonly order: string } };

/** Runs before each word. It must reject when the signal is aborted. */
export type Pause = (position: number, signal: AbortSignal | undefined) => Promise<unknown>;

export const HELP =
  'I am a fake model, so I know only a few things. Ask me where order 17 is, and I will look it up. Ask me to ' +
  'refund order 17, and I will wait for your approval. Attach an image, and I will tell you its size. While I write, ' +
  'you can stop me, reload the page, or kill the node.';

const USAGE = {
  inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 0, text: 0, reasoning: 0 },
};

export function createFakeModel(pause: Pause = (_, signal) => setTimeout(150, null, { signal })): Model {
  return {
    specificationVersion: 'v4',
    provider: 'local',
    modelId: 'fake',
    supportedUrls: {},
    doGenerate: () => Promise.reject(new Error('the fake model only streams; use streamText')),
    doStream: async (call) => ({ stream: ReadableStream.from(streamReply(call, pause)) as Stream }),
  };
}

async function* streamReply({ prompt, abortSignal }: Call, pause: Pause): AsyncGenerator<Part> {
  const { text, call } = chooseReply(prompt);
  yield { type: 'text-start', id: 'text' };
  for (const [position, delta] of text.split(/(?<= )/).entries()) {
    await pause(position, abortSignal);
    yield { type: 'text-delta', id: 'text', delta };
  }
  yield { type: 'text-end', id: 'text' };
  if (call !== undefined) {
    const input = JSON.stringify({ order: call.order });
    yield { type: 'tool-call', toolCallId: `call-${prompt.length}`, toolName: call.toolName, input };
  }
  const unified = call === undefined ? 'stop' : 'tool-calls';
  yield { type: 'finish', finishReason: { unified, raw: undefined }, usage: USAGE };
}

function chooseReply(prompt: Call['prompt']): Reply {
  const content = prompt.at(-1)?.content ?? [];
  const parts = typeof content === 'string' ? [] : [...content];
  const output = parts.find((part) => part.type === 'tool-result')?.output;
  if (output !== undefined)
    return { text: 'value' in output ? `${output.value}` : 'I have not refunded it.' };

  const question = parts.find((part) => part.type === 'text')?.text ?? '';
  if (/image/i.test(question) || parts.some((part) => part.type === 'file'))
    return { text: describeLatestImage(prompt) };
  const order = /order (\d+)/i.exec(question)?.[1];
  if (order === undefined) return { text: HELP };
  if (/refund/i.test(question))
    return { text: 'That needs an approval.', call: { toolName: 'refund', order } };
  return { text: 'Let me look it up.', call: { toolName: 'lookUp', order } };
}

function describeLatestImage(prompt: Call['prompt']): string {
  const parts = prompt.flatMap((message) => (message.role === 'user' ? message.content : []));
  const file = parts.findLast((part) => part.type === 'file')?.data;
  // The SDK takes bytes that JSON has turned into a plain object for a reference to a file at the provider.
  if (file?.type !== 'data' || !(file.data instanceof Uint8Array)) return 'I see no image.';
  const hash = createHash('sha256').update(file.data).digest('hex').slice(0, 12);
  return `The image has ${file.data.length} bytes, and its SHA-256 begins with ${hash}.`;
}
