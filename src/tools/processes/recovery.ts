import { sleep, sleepActive } from '../../core/platform/clock.ts';
import { hasDefiniteResult, type Json } from '../histories/index.ts';
import { canonicalJson } from '../histories/json.ts';
import { isUnsupported } from '../workloads/maelstrom.ts';
import type { Wait, Waiting } from '../workloads/progress.ts';
import type { Call, CallOutcome, Clients } from '../workloads/workload.ts';
import type { Client } from './clients.ts';

/** After the last fault the whole cluster must recover: every node replies, and stores hold the same data. */

export type RecoveryOptions = {
  readonly workload: string;
  readonly clients: Clients;
  readonly nowMs: () => number;
  readonly limitMs: number;
  readonly abandoned: AbortSignal;
  /** Called if this is not complete within the limit. */
  readonly onLate: (node: string, problem: string) => void;
  /** Called if a node does not support the workload. */
  readonly onUnsupported: (node: string, problem: string) => void;
};

const RETRY_MS = 50;

/** How often `waitFor` tests its condition. */
const POLL_MS = 5;

/** Lets real time pass for a check of progress. Time in which this process is stalled does not count. */
export async function waitFor({ ms, isDone }: Wait, abandoned: AbortSignal): Promise<void> {
  const over = new AbortController();
  const signal = AbortSignal.any([abandoned, over.signal]);
  const elapsing = sleepActive(Math.min(ms, Number.MAX_SAFE_INTEGER), signal).then(() => over.abort());
  if (isDone === undefined) return elapsing;
  while (!signal.aborted && !isDone()) await sleep(POLL_MS, signal);
  over.abort();
}

/** Waits for a promise inside a check of progress. @returns undefined if the run is abandoned first */
export function* awaiting<T>(promise: Promise<T>): Waiting<T | undefined> {
  let result: PromiseSettledResult<T> | undefined;
  void Promise.allSettled([promise]).then(([settled]) => {
    result = settled;
  });
  yield { ms: Number.POSITIVE_INFINITY, isDone: () => result !== undefined };
  if (result?.status === 'rejected') throw result.reason;
  return result?.value;
}

/** Repeats the final calls at all nodes until the replies are the same. @param readers a client for each node */
export async function awaitAgreement(
  { clients, nowMs, limitMs, abandoned, onLate }: RecoveryOptions,
  nodes: readonly string[],
  readers: readonly Client[],
): Promise<void> {
  const untilMs = nowMs() + limitMs;
  const repliesOf = async (reader: Client, node: string): Promise<string | null> => {
    const replies: unknown[] = [];
    for (const { request } of clients.finalCalls(node)) {
      const reply = await reader.call(node, request);
      if (typeof reply === 'string') return null;
      const { in_reply_to: _, msg_id: __, ...body } = reply;
      replies.push(body);
    }
    return canonicalJson(replies as Json);
  };
  while (!abandoned.aborted) {
    const replies = await Promise.all(readers.map((reader, i) => repliesOf(reader, nodes[i]!)));
    if (replies.every((one) => one !== null && one === replies[0])) return;
    if (nowMs() > untilMs) return onLate(nodes.join(' '), 'did not hold the same data');
    await sleep(RETRY_MS, abandoned);
  }
}

/**
 * Repeats each final call of a node until the node replies to it. Only the time of failed attempts counts towards the
 * limit, because a slow node may need many polls for its logs.
 * @param onRefused called in place of `onLate` if the node has replied, but only with errors
 * @returns whether the node has replied to all of them
 */
async function awaitReplies(
  { workload, clients, nowMs, limitMs, abandoned, onLate, onUnsupported }: RecoveryOptions,
  node: string,
  perform: (call: Call) => Promise<CallOutcome>,
  onRefused: RecoveryOptions['onLate'],
): Promise<boolean> {
  let leftMs = limitMs;
  for (const call of clients.finalCalls(node)) {
    const untilMs = nowMs() + leftMs;
    let isSilent = true;
    for (let outcome = await perform(call); !hasDefiniteResult(outcome); outcome = await perform(call)) {
      // A reply that Maelstrom would reject is already a finding, and a retry would not help.
      if (abandoned.aborted || outcome.error === 'malformed reply') return false;
      const { f, key } = call.operation;
      if (isUnsupported(outcome)) {
        onUnsupported(node, `replies with code 10 (not supported) to ${f}: does it implement ${workload}?`);
        return false;
      }
      isSilent &&= outcome.error === 'no reply';
      if (nowMs() > untilMs) {
        const what = key === undefined ? f : `${f} of key ${JSON.stringify(key)}`;
        if (isSilent) onLate(node, `replied to no ${what}`);
        else onRefused(node, `served no ${what} (${outcome.error})`);
        return false;
      }
      await sleep(RETRY_MS, abandoned);
      leftMs = untilMs - nowMs();
    }
  }
  return true;
}

/**
 * Makes the final calls at all nodes.
 * @param performer opens a client
 * @param onExcused if given, a node may reply with errors as long as another one serves; called for such a node
 * @returns for each node, whether it has served them
 */
export async function awaitAllReplies(
  options: RecoveryOptions,
  nodes: readonly string[],
  performer: () => (call: Call) => Promise<CallOutcome>,
  onExcused?: (node: string, problem: string) => void,
): Promise<boolean[]> {
  const refusals: [node: string, problem: string][] = [];
  const onRefused = (node: string, problem: string) => refusals.push([node, problem]);
  const served = await Promise.all(nodes.map((node) => awaitReplies(options, node, performer(), onRefused)));
  const report = (served.includes(true) && onExcused) || options.onLate;
  for (const [node, problem] of refusals) report(node, problem);
  return served;
}
