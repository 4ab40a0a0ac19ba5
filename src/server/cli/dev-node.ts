import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { isToken, requestJson, sleep } from '../../core/platform/index.ts';
import { isUsageError } from '../../core/util/index.ts';
import { UNLIMITED } from '../http/authorization.ts';
import type { HostAndPort } from '../transport/sockets.ts';
import { loadServer } from './load-server.ts';
import { serveCommand } from './serve.ts';

/**
 * The node of `actorum dev`: a child process for each version of the code. Only a new process forgets the modules and the
 * timers of the old code. It loads the code first, and opens the store when its parent has stopped the previous one.
 */

/** Marks the child process, and has the token of the console. Its arguments are those of `actorum serve`. */
export const CHILD = 'ACTORUM_DEV_CHILD';
/** Marks a child that is started ahead of a save. It loads the server, and then waits for a message. */
const SPARE = 'ACTORUM_DEV_SPARE';

export type DevCode = {
  readonly types: readonly string[];
  readonly files: readonly string[];
  readonly hasHook: boolean;
  readonly problem?: undefined;
};
export type DevLoadResult = DevCode | { readonly problem: string };

/** Tells the child to serve. `inspector` is the address at which its executor waits for a debugger. */
type Start = { readonly inspector: HostAndPort | null };

const READY_POLL_MS = 20;

/** The child, as its parent sees it. */
export class DevNode {
  readonly ended: Promise<void>;
  readonly #child: ChildProcess;
  readonly #isSpare: boolean;
  #hasEnded = false;
  #isStarted = false;

  /** @param isSpare if true, the child reads the user's code only after `load` */
  constructor(args: readonly string[], token: string, isSpare: boolean) {
    this.#isSpare = isSpare;
    const env = { ...process.env, [CHILD]: token, [SPARE]: isSpare ? '1' : undefined };
    this.#child = fork(process.argv[1]!, ['dev', ...args], { env });
    // A message to a process that has just ended fails. `ended` reports that.
    this.#child.on('error', () => {});
    this.ended = new Promise((resolve) =>
      this.#child.once('close', () => {
        this.#hasEnded = true;
        resolve();
      }),
    );
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Resolves when the child has loaded the user's code. Call it once; for a child that is no spare, at once. */
  async load(): Promise<DevLoadResult> {
    if (this.#isSpare) this.#child.send('load');
    return (await this.#next<DevLoadResult>()) ?? { problem: 'the process exited while loading the code' };
  }

  /** Lets the node serve. Resolves with its address when it is ready; with null if it has ended, and has said why. */
  async start(inspector: Start['inspector']): Promise<string | null> {
    this.#isStarted = true;
    this.#child.send({ inspector } satisfies Start);
    const url = await this.#next<string>();
    while (typeof url === 'string' && !this.#hasEnded) {
      if ((await requestJson(`${url}/ready`).catch(() => null))?.status === 200) return url;
      await sleep(READY_POLL_MS);
    }
    return null;
  }

  /** Lets the node finish its open requests. One that takes too long is killed, which loses nothing. */
  async stop(): Promise<void> {
    this.#child.kill(this.#isStarted ? 'SIGTERM' : 'SIGKILL');
    const waiting = new AbortController();
    await Promise.race([this.ended, sleep(5000, waiting.signal)]);
    waiting.abort();
    this.#child.kill('SIGKILL');
    await this.ended;
  }

  #next<T>(): Promise<T | null> {
    return new Promise((resolve) => {
      this.#child.once('message', (message) => resolve(message as T));
      void this.ended.then(() => resolve(null));
    });
  }
}

/** The child. Resolves with its exit code. */
export async function runDevNode(args: readonly string[]): Promise<number> {
  const bearer = `Bearer ${process.env[CHILD]}`;
  const isSpare = process.env[SPARE] !== undefined;
  delete process.env[CHILD];
  delete process.env[SPARE];
  process.once('disconnect', () => process.kill(process.pid, 'SIGTERM'));
  if (isSpare) {
    const usesPostgres = args.some((arg) => arg.startsWith('--store='));
    await Promise.all([once(process, 'message'), loadServer({ usesPostgres })]);
  }
  const tell = (message: DevLoadResult | string) =>
    new Promise((resolve) => process.send?.(message, resolve));
  let isLoaded = false;
  try {
    return await serveCommand(args, {
      async onLoaded({ types, modules, hook, inspect }) {
        isLoaded = true;
        const code = { types: types.names, files: modules, hasHook: hook !== null };
        const [[start]] = await Promise.all([once(process, 'message'), tell(code)]);
        // The previous node has stopped by now, so its port is free.
        const { inspector } = start as Start;
        if (inspector !== null) inspect(inspector);
      },
      onListening: (url) => void tell(url),
      wrap: (hook) => async (call, host) =>
        isToken(call.headers.authorization, bearer) ? UNLIMITED : hook(call, host),
      // Of the routine lines, only the `log` actions of machines remain.
      filter: (log) => ({ ...log, info: (text, fields) => fields?.type && log.info(text, fields) }),
    });
  } catch (error) {
    if (isLoaded || !isUsageError(error)) throw error;
    await tell({ problem: `${error.message}; ${error.hint}` });
    return 2;
  }
}
