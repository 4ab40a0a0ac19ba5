import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../../src/client/index.ts';
import type { Prng } from '../../../../src/core/util/prng.ts';
import { type Answer, askPlainly } from '../../plain-request.ts';

const WRITERS = 3;
const PAUSE_MS = 200;
const DELETED_SHARE = 0.25;
const FIRST_KEYS = 2000;
const PAGE = 1000;

/** What the cluster has acknowledged for a key. `position` counts the acknowledgements. */
type Acknowledged = { readonly exists: boolean; readonly position: number };

/**
 * Clients that write, delete and read keys at random nodes, and the record of what was acknowledged. Each key is written
 * once, with its name as the value. Keys whose state is unknown have no record.
 */
export class Ledger {
  /** The wrong responses that the clients have seen. */
  readonly violations: string[] = [];
  /** The number of acknowledged writes and deletions. */
  position = 0;
  readonly #keys = new Map<string, Acknowledged>();
  /** Keys that may be deleted, each with the headers that cover its write. */
  #deletable: { readonly key: string; readonly headers: Record<string, string> }[] = [];
  readonly #indexes = new Set<number>();
  readonly #urls: () => readonly string[];
  readonly #prng: Prng;
  #highestIndex = 0;
  #attempts = 0;
  #clients: Promise<void>[] = [];
  #isRunning = false;

  /** @param urls the nodes that clients use at the moment, ready or not */
  constructor(urls: () => readonly string[], prng: Prng) {
    this.#urls = urls;
    this.#prng = prng;
  }

  /** Writes the keys that are never deleted. */
  async fill(): Promise<void> {
    const client = connect(this.#urls(), { deadlineMs: 120_000, timeoutMs: 60_000 });
    for (let first = 0; first < FIRST_KEYS; first += 200) {
      const keys = Array.from({ length: 200 }, (_, offset) => `key-first-${first + offset}`);
      await Promise.all(keys.map((key) => client.put(key, key)));
      for (const key of keys) this.#keys.set(key, { exists: true, position: 0 });
    }
    // With these, a refill takes many messages, and a snapshot on Raft.
    for (let count = 0; count < 8; count += 1) await client.put(`large-${count}`, 'x'.repeat(900_000));
    client.close();
  }

  start(): void {
    this.#isRunning = true;
    const change = () => (this.#prng.chance(DELETED_SHARE) ? this.#delete() : this.#write());
    const writers = Array.from({ length: WRITERS }, () => this.#repeat(change));
    this.#clients = [...writers, this.#repeat(() => this.#read())];
  }

  /** Resolves when no request is open. */
  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#clients);
  }

  /** Accepts that the changes after this position may be lost. */
  rollBack(position: number): void {
    for (const [key, known] of this.#keys) if (known.position > position) this.#keys.delete(key);
    this.#deletable = this.#deletable.filter(({ key }) => this.#keys.has(key));
  }

  /** Lists how a node differs from the changes up to `position`. Null if the node does not respond. */
  async compare(url: string, position: number): Promise<string[] | null> {
    const values = await listValues(url);
    if (values === null) return null;
    return [...this.#keys].flatMap(([key, known]) => {
      if (known.position > position) return [];
      if (known.exists) return values.get(key) === key ? [] : [`${key} is lost`];
      return values.has(key) ? [`${key} is back after its deletion`] : [];
    });
  }

  async #repeat(request: () => Promise<void>): Promise<void> {
    while (this.#isRunning) await Promise.all([request(), sleep(PAUSE_MS)]);
  }

  async #write(): Promise<void> {
    this.#attempts += 1;
    const key = `key-${this.#attempts}`;
    const answer = await this.#change('PUT', key);
    if (answer === null) return;
    const { context } = answer.body;
    this.#deletable.push({ key, headers: context === undefined ? {} : { 'actorum-context': context } });
  }

  async #delete(): Promise<void> {
    const [chosen] = this.#deletable.splice(this.#prng.below(this.#deletable.length), 1);
    if (chosen !== undefined) await this.#change('DELETE', chosen.key, chosen.headers);
  }

  /** Resolves with null unless the change is acknowledged. */
  async #change(method: 'PUT' | 'DELETE', key: string, headers = {}): Promise<Answer | null> {
    const earlierIndex = this.#highestIndex;
    const exists = method === 'PUT';
    this.#keys.delete(key);
    const url = `${this.#prng.pick(this.#urls())}/kv/${key}`;
    const answer = await ask(url, method, exists ? JSON.stringify(key) : '', headers);
    if (answer === null || answer.status >= 500) return null;
    // An operator's procedures must also keep the writes that only one node has.
    if (answer.status !== 200 && answer.status !== 202) {
      this.violations.push(`${method} ${url}: ${answer.body.text}`);
      return null;
    }
    this.position += 1;
    this.#keys.set(key, { exists, position: this.position });
    if ('index' in answer.body) this.#checkIndex(answer.body.index, earlierIndex);
    return answer;
  }

  #checkIndex(index: number, earlierIndex: number): void {
    if (index <= earlierIndex) this.violations.push(`index ${index} came after ${earlierIndex}`);
    if (this.#indexes.has(index)) this.violations.push(`index ${index} was issued twice`);
    this.#indexes.add(index);
    this.#highestIndex = Math.max(this.#highestIndex, index);
  }

  /** Reads an old key from a node's own state. The node may refuse that, but must not deny the key. */
  async #read(): Promise<void> {
    const node = this.#prng.pick(this.#urls());
    const url = `${node}/kv/key-first-${this.#prng.below(FIRST_KEYS)}`;
    const isRaft = this.#highestIndex > 0;
    // An empty node of the conflict store responds by itself until it reaches a peer, but it is not ready then.
    if (!isRaft && (await ask(`${node}/ready`))?.status !== 200) return;
    const answer = await ask(url, 'GET', '', isRaft ? { 'actorum-index': '0' } : {});
    if (answer !== null && answer.status !== 200 && answer.status < 500)
      this.violations.push(`GET ${url}: ${answer.body.text}`);
  }
}

/** Resolves with null if the node is down. */
export function ask(url: string, method = 'GET', body = '', headers = {}): Promise<Answer | null> {
  return askPlainly(url, method, body, headers).catch(() => null);
}

async function listValues(url: string): Promise<Map<string, unknown> | null> {
  const values = new Map<string, unknown>();
  let query = `limit=${PAGE}`;
  for (;;) {
    const page = await ask(`${url}/kv?prefix=key-&${query}`);
    if (page?.status !== 200) return null;
    for (const item of page.body.items) values.set(item.key, item.value ?? item.values[0]);
    if (page.body.next === null) return values;
    query = `limit=${PAGE}&after=${page.body.next}`;
  }
}
