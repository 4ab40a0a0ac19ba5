/** A client of server-sent events: collects events, and knows from where to resume. */
export class Watcher {
  readonly events: { id: number; data: { key?: string; value?: unknown; deleted?: true } }[] = [];
  lastId = '';
  status = 0;
  readonly #abort = new AbortController();
  readonly #wakers = new Set<() => void>();
  ended: Promise<void> = Promise.resolve();

  async open(url: string, lastId = this.lastId): Promise<this> {
    const headers = { accept: 'text/event-stream', ...(lastId === '' ? {} : { 'last-event-id': lastId }) };
    const response = await fetch(url, { headers, signal: this.#abort.signal });
    this.status = response.status;
    if (response.body !== null && response.ok) this.ended = this.#read(response.body);
    else await response.body?.cancel();
    return this;
  }

  /** Resolves when this holds. */
  async until(holds: () => boolean): Promise<void> {
    while (!holds()) await new Promise<void>((resolve) => this.#wakers.add(resolve));
  }

  async close(): Promise<void> {
    this.#abort.abort();
    await this.ended;
  }

  async #read(body: ReadableStream<Uint8Array>): Promise<void> {
    const decoder = new TextDecoder();
    let text = '';
    try {
      for await (const chunk of body) {
        text += decoder.decode(chunk, { stream: true });
        for (let end = text.indexOf('\n\n'); end >= 0; end = text.indexOf('\n\n')) {
          this.#take(text.slice(0, end));
          text = text.slice(end + 2);
        }
        for (const wake of this.#wakers) wake();
        this.#wakers.clear();
      }
    } catch {
      // The connection was closed in the middle.
    }
    for (const wake of this.#wakers) wake();
  }

  #take(block: string): void {
    const field = (name: string) => new RegExp(`^${name}: (.*)$`, 'm').exec(block)?.[1];
    this.lastId = field('id') ?? this.lastId;
    const data = field('data');
    if (data !== undefined) this.events.push({ id: Number(this.lastId), data: JSON.parse(data) });
  }
}
