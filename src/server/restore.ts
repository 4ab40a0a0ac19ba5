import { monotonicMs, sleep } from '../host/clock.ts';
import type { HttpAddress } from '../host/http-address.ts';
import { type JsonAnswer, requestJson } from '../host/request-json.ts';
import { isFields } from '../protocol/values.ts';
import type { StoredItem } from './served-node.ts';

/** Requests that are open at the same time. */
const PARALLEL = 64;
const RETRY_MS = 200;
/** A request is repeated for this long, for example while the cluster elects a leader. */
const PATIENCE_MS = 60_000;

/**
 * Makes the content of a running cluster equal to these items.
 * @param keys the keys of all items
 * @returns how many other keys were deleted
 * @throws Error when a request is refused, or gets no answer for a minute
 */
export async function replaceKeys(
  address: HttpAddress,
  keys: ReadonlySet<string>,
  items: AsyncIterable<StoredItem>,
): Promise<number> {
  let deleted = 0;
  async function* changes(): AsyncGenerator<() => Promise<unknown>, void> {
    for await (const key of keysOf(address)) {
      if (keys.has(key)) continue;
      deleted += 1;
      yield () => send(address, pathOf(key), 'DELETE');
    }
    for await (const { key, value } of items) yield () => send(address, pathOf(key), 'PUT', value);
  }
  const remaining = changes();
  const work = async () => {
    for await (const change of remaining) await change();
  };
  await Promise.all(Array.from({ length: PARALLEL }, work));
  return deleted;
}

/** All keys of the cluster. */
async function* keysOf(address: HttpAddress): AsyncGenerator<string, void> {
  let after = '';
  do {
    const { body } = await send(address, `/kv?limit=1000&after=${encodeURIComponent(after)}`, 'GET');
    const { items, next } = body as { readonly items: readonly StoredItem[]; readonly next: string | null };
    for (const { key } of items) yield key;
    after = next ?? '';
  } while (after !== '');
}

/** Repeats a request until it succeeds. All requests of a restoration may be repeated. */
export async function send(
  address: HttpAddress,
  path: string,
  method: string,
  body?: unknown,
): Promise<JsonAnswer> {
  const endMs = monotonicMs() + PATIENCE_MS;
  for (;;) {
    const answer = await requestJson(address.url + path, { ...address, method, body }).catch(
      (error: Error) => error,
    );
    if (!(answer instanceof Error) && answer.status === 200) return answer;
    const text =
      answer instanceof Error ? answer.message : isFields(answer.body) ? String(answer.body.text) : '';
    const mayPass = answer instanceof Error || answer.status === 429 || answer.status >= 500;
    if (!mayPass || monotonicMs() > endMs) throw new Error(`${method} ${path}: ${text}`);
    await sleep(RETRY_MS);
  }
}

function pathOf(key: string): string {
  return `/kv/${encodeURIComponent(key)}`;
}
