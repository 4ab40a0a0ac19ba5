import { linked, pause } from './abort.ts';
import { type Failure, refusal, unanswered } from './answers.ts';
import type { Connection, Request } from './connection.ts';
import { type ClusterNode, Nodes } from './nodes.ts';
import { nowMs, setTimer } from './platform.ts';
import { RequestFailed } from './request-failed.ts';

/** A server-sent event. */
export type StreamEvent = { readonly index: number; readonly data: string };

/** Nodes send something every 15 seconds. After a longer silence the connection is broken. */
const SILENCE_MS = 45_000;

/**
 * Follows a stream of events. When it breaks, it continues after the last event at any node that answers, for as long as
 * that takes.
 * @param after the index after which the events begin
 * @throws RequestFailed when the nodes refuse the request; with status 410 when they no longer have the events
 */
export async function* follow(
  connection: Connection,
  request: Request,
  after: number,
  signal: AbortSignal,
): AsyncGenerator<StreamEvent, void> {
  // Streams are long. So each chooses its own node, and they spread over the cluster.
  const nodes = new Nodes(connection.urls);
  /** Nodes that no longer have the events after `position`. */
  const without = new Set<string>();
  const position = { index: after };
  for (let attempts = 1; !signal.aborted; attempts += 1) {
    const node = nodes.next();
    await pause(node.readyAtMs - nowMs(), signal);
    const [startedAtMs, before] = [nowMs(), position.index];
    const { reason, status, isTransient } = yield* eventsFrom(connection, node, request, position, signal);
    if (position.index > before) {
      nodes.answered(node);
      without.clear();
    }
    if (status === 410) without.add(node.url);
    if (status === 410 ? without.size === connection.urls.length : !isTransient) {
      throw new RequestFailed({ ...request, applied: false, status, node: node.url, attempts }, reason);
    }
    nodes.failed(node, startedAtMs);
  }
}

/**
 * The events of one connection. Returns why it has ended.
 * @param position the index of the last event; updated with each event
 */
async function* eventsFrom(
  connection: Connection,
  node: ClusterNode,
  request: Request,
  position: { index: number },
  signal: AbortSignal,
): AsyncGenerator<StreamEvent, Failure> {
  const { controller, release } = linked([signal]);
  const abort = () => controller.abort();
  let cancel = setTimer(abort, connection.options.timeoutMs);
  try {
    const headers = {
      ...request.headers,
      Accept: 'text/event-stream',
      'Last-Event-ID': String(position.index),
    };
    const response = await connection.send(node, { ...request, headers }, controller.signal);
    if (response.status !== 200 || response.body === null) {
      return refusal(request, response, await response.text());
    }
    const reader = response.body.getReader();
    const decoder = new TextDecoder();
    let text = '';
    for (;;) {
      cancel();
      cancel = setTimer(abort, SILENCE_MS);
      const { done, value } = await reader.read();
      // The consumer may take its time with each event.
      cancel();
      if (done) return { reason: 'the stream has ended', applied: false, isTransient: true };
      const blocks = (text + decoder.decode(value, { stream: true })).split('\n\n');
      text = blocks.pop() ?? '';
      for (const block of blocks) {
        const { id, data } = fieldsOf(block);
        // Events without data show how far the stream is. Libraries for server-sent events hide them.
        if (id !== undefined) position.index = Number(id);
        if (data !== undefined) yield { index: position.index, data };
      }
    }
  } catch (error) {
    return unanswered(request, error);
  } finally {
    cancel();
    release();
    abort();
  }
}

function fieldsOf(block: string): { readonly [name: string]: string | undefined } {
  return Object.fromEntries(
    block.split('\n').map((line) => {
      const end = line.indexOf(': ');
      return [line.slice(0, end), line.slice(end + 2)];
    }),
  );
}
