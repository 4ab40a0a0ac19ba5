import { posix } from 'node:path';
import { readRealMs, sleepReally } from '../../core/platform/real-time.ts';
import { asObject } from '../../core/util/containers.ts';
import { messageOf } from '../../core/util/format.ts';
import { inWords } from '../../core/util/usage.ts';
import { START_DATE_MS } from '../paths/clock.ts';
import { ANY_INPUT, type Calls } from './calls.ts';
import type { AnyHarness, PageRoute } from './options.ts';
import { INSTALL_PROBE, type ProbeReading, READ_PROBE } from './page-probe.ts';
import { HarnessError, type PendingTimer, type Session } from './session.ts';
import { awaitWithin } from './waiting.ts';

/** The parts of Playwright that a session uses. The package does not depend on it. */
type Request = Parameters<Extract<PageRoute, { url: unknown }>['input']>[0] & {
  resourceType(): string;
  postData(): string | null;
};
type Route = { request(): Request; fulfill(response: object): Promise<void> };
type Page = {
  readonly clock: Record<'pauseAt' | 'runFor', (ms: number) => Promise<void>> & {
    install(options: { time: number }): Promise<void>;
  };
  on(event: 'request' | 'requestfailed' | 'requestfinished', listener: (request: Request) => void): void;
  on(event: 'pageerror', listener: (error: Error) => void): void;
  route(url: string | RegExp | ((url: URL) => boolean), handler: (route: Route) => void): Promise<unknown>;
  addInitScript(script: string): Promise<unknown>;
  evaluate<T>(script: string): Promise<T>;
  setDefaultTimeout(timeoutMs: number): void;
  close(): Promise<void>;
};

/** How long a click waits for its button, and a step for the requests that no route holds. */
const TIMEOUT_MS = 10_000;
/** A request that the page aborts at once may never reach Playwright. */
const MAX_UNSEEN_MS = 500;
const MAX_SCRIPT_MS = 3000;
const DAY_MS = 86_400_000;
/** A wait stops at so many of the page's timers, to let each finish its frames and requests. */
const MAX_STOPS = 50;
/** How long a function of the test may take. Playwright's own limit comes first, and has a better message. */
const MAX_CALL_MS = 60_000;

/** A page in Playwright as the implementation. Its requests are the calls of actors. */
export class PageSession implements Session {
  readonly #harness: AnyHarness;
  readonly #calls: Calls;
  readonly #input: unknown;
  #page: Page | undefined;
  #numbers: readonly number[] = [];
  /** The requests that wait for a step to end them. */
  readonly #held = new Set<Request>();
  readonly #errors: unknown[] = [];
  /** The requests that Playwright has reported, and how many fewer that was than the page's count after the last step. */
  #seen = 0;
  #unseen = 0;
  /** The scripts that are loading, as for a lazy component. */
  readonly #scripts = new Set<Request>();
  #real: readonly string[] = [];
  #nowMs = 0;
  #timers: readonly PendingTimer[] = [];

  constructor(harness: AnyHarness, calls: Calls, input: unknown) {
    [this.#harness, this.#calls, this.#input] = [harness, calls, input];
  }

  async start(): Promise<void> {
    const { browser, open, routes = {} } = this.#harness;
    const page = (await browser!.newPage()) as Page;
    this.#page = page;
    page.setDefaultTimeout(TIMEOUT_MS);
    page.on('pageerror', (error) => this.#errors.push(error));
    page.on('requestfailed', (request) => this.#held.delete(request) || this.#scripts.delete(request));
    page.on('requestfinished', (request) => this.#scripts.delete(request));
    page.on('request', (request) => {
      if (['fetch', 'xhr'].includes(request.resourceType())) this.#seen += 1;
      if (request.resourceType() === 'script') this.#scripts.add(request);
    });
    for (const [actor, given] of Object.entries(routes)) {
      const { url, input } =
        typeof given === 'object' && 'url' in given ? given : { url: given, input: readBody };
      this.#calls.use(actor);
      await page.route(toMatcher(url), (route) => void this.#hold(actor, route, input as typeof readBody));
    }
    // The clock runs until it is paused, and cannot go back.
    await page.clock.install({ time: START_DATE_MS - DAY_MS });
    await page.clock.pauseAt(START_DATE_MS);
    await page.addInitScript(`(${INSTALL_PROBE})(${JSON.stringify(this.#numbers)})`);
    await awaitWithin('open', open!(page, { input: this.#input }), MAX_CALL_MS);
  }

  async supply(draws: Parameters<Session['supply']>[0]): Promise<void> {
    const isUnchanged = this.#numbers.length + draws.length === 0;
    this.#numbers = draws.flatMap(({ source, value }) => (source === 'Math.random()' ? [value] : []));
    if (!isUnchanged) await this.#page?.evaluate(`actorumProbe.numbers = ${JSON.stringify(this.#numbers)}`);
  }

  async send(event: { type: string }): Promise<void> {
    await awaitWithin('send', this.#harness.send!(this.#page, event), MAX_CALL_MS);
  }

  enter<T>(call: () => T): T {
    return call();
  }

  async wait(waitMs: number): Promise<void> {
    const endMs = this.#nowMs + waitMs;
    if (waitMs === 0) await this.#settle();
    for (let stops = 0; stops === 0 || this.#nowMs < endMs; stops += 1) {
      const timesMs = stops < MAX_STOPS ? this.#timers.map(({ dueMs }) => dueMs) : [];
      const nextMs = Math.min(endMs, ...timesMs.filter((ms) => ms > this.#nowMs));
      await this.#page!.clock.runFor(nextMs - this.#nowMs);
      this.#nowMs = nextMs;
      await this.#settle();
    }
    if (this.#errors.length > 0) throw this.#errors[0];
  }

  read(): unknown {
    return awaitWithin('read', this.#harness.read!(this.#page), MAX_CALL_MS);
  }

  listTimers(): readonly PendingTimer[] {
    return this.#timers;
  }

  listCauses(): string[] {
    if (this.#real.length === 0) return [];
    return [
      `The page uses ${inWords(this.#real, 'and')}, which the test neither simulates nor awaits. If that explains the difference, wait for it in \`read\`.`,
    ];
  }

  async stop(): Promise<void> {
    if (this.#page === undefined) return;
    try {
      await awaitWithin('stop', this.#harness.stop?.(this.#page), MAX_CALL_MS);
    } finally {
      await this.#page.close();
    }
  }

  async #hold(actor: string, route: Route, readInput: typeof readBody): Promise<void> {
    const request = route.request();
    this.#held.add(request);
    try {
      const response = await this.#calls.start(actor, readInput(request)).then(toSuccess, toFailure);
      if (this.#held.delete(request)) await route.fulfill(response);
    } catch (error) {
      this.#errors.push(error);
    }
  }

  /** Waits until each request that the page has open is one that the test holds. */
  async #settle(): Promise<void> {
    const startMs = readRealMs();
    for (let problem = ''; ; await sleepReally(2)) {
      const waitedMs = readRealMs() - startMs;
      if (waitedMs > TIMEOUT_MS) throw new HarnessError(`the page does not come to rest: ${problem}`);
      // A navigation ends the script.
      const wasLoading = this.#scripts.size > 0;
      const reading = this.#page!.evaluate<ProbeReading>(READ_PROBE).catch(messageOf);
      const probe = await awaitWithin('page.evaluate', reading, MAX_CALL_MS);
      problem = typeof probe === 'string' ? probe : 'a request that is not in `routes` gets no response';
      if (typeof probe === 'string' || probe.open !== this.#held.size) continue;
      // A script of another site may never arrive, so it delays only one step.
      if (waitedMs > MAX_SCRIPT_MS) this.#scripts.clear();
      if (wasLoading || this.#scripts.size > 0) continue;
      if (probe.sent - this.#seen > this.#unseen && waitedMs < MAX_UNSEEN_MS) continue;
      this.#unseen = probe.sent - this.#seen;
      this.#real = probe.real;
      this.#timers = probe.timers.map((timer) => ({ ...timer, dueMs: this.#nowMs + timer.dueMs }));
      return;
    }
  }
}

/** Playwright compares a text with the whole URL, so a path alone would never match. */
function toMatcher(url: string | RegExp): Parameters<Page['route']>[0] {
  if (typeof url !== 'string' || !url.startsWith('/')) return url;
  return ({ pathname, search }) => posix.matchesGlob(url.includes('?') ? pathname + search : pathname, url);
}

function readBody(request: Request): unknown {
  try {
    return request.postData() === null ? ANY_INPUT : request.postDataJSON();
  } catch (error) {
    if (!String(error).includes('not a valid JSON')) throw error;
    return request.postData();
  }
}

function toSuccess(output: unknown): object {
  return { json: output ?? null };
}

function toFailure(error: unknown): object {
  const { status = 500 } = asObject<{ status: number }>(error);
  const json = error instanceof Error ? { ...error, message: error.message } : (error ?? null);
  return { status: Number.isInteger(status) && status >= 400 && status < 600 ? status : 500, json };
}
