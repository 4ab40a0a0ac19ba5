import { Prng } from '../../src/core/util/prng.ts';
import {
  checkIndices,
  checkLinearizability,
  checkSessions,
  type HistoryEvent,
  KEY_DOES_NOT_EXIST,
  linearizableEvents,
} from '../../src/tools/histories/index.ts';
import { SOAK } from '../support/more.ts';

type Operation = Pick<HistoryEvent, 'f' | 'key' | 'value' | 'token' | 'session'>;
type Outcome = Pick<HistoryEvent, 'type' | 'value' | 'error' | 'shownIndex'>;

/** What a client has seen of a key. */
type Seen = { readonly value: number; readonly index: string };

const KEYS = ['a', 'b', 'c', 'd'];
/** Shorter than a fault, so that a node that is cut off does not stop all clients. */
const PATIENCE_MS = 1000;

/**
 * Clients that read and write a few keys over HTTP, each through any node, and the history of what they saw. They retry
 * nothing, so that the history shows what the nodes really returned.
 */
export class HttpLoad {
  readonly events: HistoryEvent[] = [];
  readonly #urls: readonly string[];
  readonly #prng: Prng;
  readonly #clients: readonly Promise<void>[];
  readonly #startMs = performance.now();
  #processes = 0;
  #writes = 0;
  #isOver = false;

  constructor(urls: readonly string[], seed: number, clients = 8) {
    this.#urls = urls;
    this.#prng = new Prng(seed);
    this.#clients = Array.from({ length: clients }, (_, client) => this.#run(`s${client}`));
  }

  /** The operations that were carried out so far. */
  get served(): number {
    return this.events.filter(({ type }) => type === 'ok').length;
  }

  /** Waits until so many more operations were carried out. */
  async serves(count: number): Promise<void> {
    for (const target = this.served + count; this.served < target;) await pause(20);
  }

  note(fault: string): void {
    this.#add({ process: 'nemesis', type: 'info', f: fault });
  }

  /** Ends the load, and reads every key at every node once more: no acknowledged write may be lost. */
  async end(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#clients);
    for (const url of this.#urls) {
      for (const key of KEYS) {
        const last = { f: 'read', key, session: 'last' };
        while ((await this.#perform(this.#processes++, last, url, {})).type === 'info');
      }
    }
  }

  /** The verdicts of all checkers, with what they complain about. */
  check() {
    const registers = checkLinearizability(linearizableEvents(this.events));
    const [sessions, indices] = [checkSessions(this.events), checkIndices(this.events)];
    return {
      linearizable: registers.verdict,
      sessions: sessions.verdict,
      indices: indices.verdict,
      violations: [
        ...registers.keys.flatMap(({ violation }) => (violation === undefined ? [] : [violation.text])),
        ...[...sessions.violations, ...indices.violations].map(({ text }) => text),
      ].slice(0, 3),
    };
  }

  async #run(session: string): Promise<void> {
    const seen = new Map<string, Seen>();
    let process = this.#processes++;
    let token = 0;
    while (!this.#isOver) {
      const [url, key] = [this.#prng.pick(this.#urls), this.#prng.pick(KEYS)];
      const before = seen.get(key);
      const kind = this.#prng.below(before === undefined ? 3 : 4);
      const operation: Operation = [
        { f: 'read', key, session },
        { f: 'ryw_read', key, session, token },
        { f: 'write', key, session, value: this.#writes++ },
        { f: 'cas', key, session, value: [before?.value ?? 0, this.#writes++] },
      ][kind] as Operation;
      const outcome = await this.#perform(
        process,
        operation,
        url,
        kind === 3 ? { 'if-match': before?.index } : {},
      );
      if (outcome.type === 'info') process = this.#processes++;
      if (outcome.type !== 'ok') seen.delete(key);
      else if (outcome.etag !== null) {
        const value = Array.isArray(operation.value)
          ? operation.value[1]
          : (operation.value ?? outcome.value);
        seen.set(key, { value: value as number, index: outcome.etag });
      }
      token = Math.max(token, outcome.shownIndex ?? 0);
      // Without a pause, the clients take all cores from the other tests.
      if (!SOAK) await pause(20);
    }
  }

  async #perform(
    process: number,
    operation: Operation,
    url: string,
    headers: { readonly [name: string]: string | undefined },
  ): Promise<Outcome & { readonly etag: string | null }> {
    const node = new URL(url).hostname;
    this.#add({ process, type: 'invoke', node, ...operation });
    const { etag, ...outcome } = await answerTo(operation, url, headers).catch(
      (error: Error): Awaited<ReturnType<typeof answerTo>> => ({
        type: 'info',
        error: error.name,
        etag: null,
      }),
    );
    const { token: _, ...repeated } = operation;
    this.#add({ process, node, ...repeated, ...outcome });
    return { ...outcome, etag };
  }

  #add(event: Omit<HistoryEvent, 'index' | 'timeMs'>): void {
    this.events.push({ index: this.events.length, timeMs: performance.now() - this.#startMs, ...event });
  }
}

async function answerTo(
  { f, key, value, token }: Operation,
  url: string,
  headers: { readonly [name: string]: string | undefined },
): Promise<Outcome & { readonly etag: string | null }> {
  const isRead = f === 'read' || f === 'ryw_read';
  const sent = Object.entries({
    ...headers,
    ...(token === undefined ? {} : { 'actorum-index': String(token) }),
  });
  const answer = await fetch(`${url}/kv/${key}`, {
    method: isRead ? 'GET' : 'PUT',
    headers: sent.filter((pair): pair is [string, string] => pair[1] !== undefined),
    body: isRead ? null : JSON.stringify(Array.isArray(value) ? value[1] : value),
    signal: AbortSignal.timeout(PATIENCE_MS),
  });
  const body = (await answer.json()) as {
    readonly index: number;
    readonly applied: unknown;
    readonly text: string;
  };
  const etag = answer.headers.get('etag');
  if (answer.status === 200) {
    const shownIndex = isRead ? Number(answer.headers.get('actorum-index')) : body.index;
    return { type: 'ok', shownIndex, etag, ...(isRead ? { value: body as unknown as number } : {}) };
  }
  if (isRead && answer.status === 404) return { type: 'fail', error: KEY_DOES_NOT_EXIST, etag: null };
  return {
    type: body.applied === false ? 'fail' : 'info',
    error: `${answer.status}: ${body.text}`,
    etag: null,
  };
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
