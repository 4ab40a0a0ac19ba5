import { once } from 'node:events';
import { existsSync, type FSWatcher, watch } from 'node:fs';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join, resolve } from 'node:path';
import { pipeline } from 'node:stream';
import {
  BehaviorSubject,
  concatMap,
  debounceTime,
  filter,
  firstValueFrom,
  Observable,
  Subject,
  switchMap,
} from 'rxjs';
import { ERROR } from '../../../machines/error-codes.ts';
import { monotonicMs, randomSecret } from '../../core/platform/index.ts';
import { formatMs, shortened, UsageError } from '../../core/util/index.ts';
import { command, flagOf, parse, repeated, untilInterrupted } from '../../tools/cli/index.ts';
import { DEFAULTS } from '../options/node-options.ts';
import { formatHostAndPort, type HostAndPort } from '../transport/sockets.ts';
import { CHILD, type DevCode, type DevLoadResult, DevNode, runDevNode } from './dev-node.ts';
import { readServeOptions } from './serve.ts';

/** The default address of Node's inspector, where editors and Chrome look for it. */
const INSPECTOR = { host: '127.0.0.1', port: 9229 } as const;
/** A reload should not wait long for promises. They run again under the new code. */
const STOP_TIMEOUT_MS = 1000;

const DEV = command(
  'dev',
  "Runs a module's XState machines as durable actors, with the console. Saving the module or one of its imports reloads the code and preserves the actors. If the new code fails to load, the old code keeps running.",
)
  .argument('<file...>')
  .option('--http <address>', 'listen address for the HTTP API and the console', DEFAULTS.http)
  .option('--data-dir <dir>', 'data directory; delete it to start over (default: actorum-data/n1)')
  .option('--store <url>', 'keep the actors in PostgreSQL: postgres://…')
  .option(
    '--allow-origin <origin>',
    'allow cross-origin requests from this origin, such as http://localhost:5173; may be repeated',
    repeated,
  )
  .option(
    '--allow-host <name>',
    'accept requests for this host name; needs a hook; may be repeated',
    repeated,
  )
  .option('--insecure', 'allow a non-loopback address, proxies and --allow-host without a hook')
  .option(
    '--inspect',
    `listen for a debugger at ${formatHostAndPort(INSPECTOR)}; deadlines are paused at breakpoints`,
  )
  .addHelpText(
    'after',
    `
Examples:
  npx actorum dev order.ts
  npx actorum dev src/list.ts --allow-origin http://localhost:5173`,
  );

/** Editors write a file in several steps. */
const SETTLE_MS = 80;
const SOURCE = /\.([cm]?[jt]sx?|json)$/;

/** Runs until SIGINT or SIGTERM. Resolves with the exit code. */
export async function devCommand(args: readonly string[]): Promise<number> {
  if (process.env[CHILD] !== undefined) return runDevNode(args);
  const given = parse(DEV, args);
  if (given === null) return 0;
  const { operands, http, inspect, insecure, ...passed } = given;
  const [files] = operands;
  const nodeArgs = Object.entries({ ...passed, actors: files }).flatMap(([name, value]) =>
    [value].flat().map((one) => `${flagOf(name)}=${one}`),
  );
  if (insecure) nodeArgs.push('--insecure');
  const options = readServeOptions([...nodeArgs, `--http=${http}`], process.env);
  if (options === null) return 0;
  const missing = files.find((file) => !existsSync(file));
  if (missing !== undefined)
    throw new UsageError(`there is no file "${missing}"`, `looked for ${resolve(missing)}`);

  const reloader = new Reloader(
    [...nodeArgs, '--http=127.0.0.1:0', `--stop-timeout-ms=${STOP_TIMEOUT_MS}`],
    files,
    inspect ? INSPECTOR : null,
  );
  const server = createServer((asked, response) => void forward(reloader, asked, response));
  await once(server.listen(options.http.port, options.http.host), 'listening').catch((error: Error) => {
    throw new UsageError(`--http ${http}: ${error.message}`, 'choose another address');
  });
  const url = `http://${formatHostAndPort({ ...options.http, port: (server.address() as AddressInfo).port })}`;
  const interrupted = untilInterrupted(process).then(() => null);
  try {
    const code = await Promise.race([reloader.start(url), interrupted]);
    if (code === null) return 0;
    if (code === undefined) return 1;
    process.stdout.write(`Console  ${reloader.consoleUrl}
${code.types.map((type) => `Actors   ${url}/actors/${encodeURIComponent(type)}/ID`).join('\n')}
Process  ${reloader.pid}

Save ${files.join(' or ')} to reload; actors are preserved. Press Ctrl-C to stop.
`);
    await interrupted;
    return 0;
  } finally {
    server.close();
    await reloader.stop();
  }
}

/** Replaces the node whenever its code changes. */
class Reloader {
  /** The address of the node; undefined while one takes over, and null without one. */
  readonly target = new BehaviorSubject<string | null | undefined>(undefined);
  /** Why the latest code does not run; null if it does. */
  problem: string | null = null;
  readonly #args: readonly string[];
  readonly #entries: readonly string[];
  readonly #inspector: HostAndPort | null;
  readonly #saves = new Subject<void>();
  readonly #nodes = new Set<DevNode>();
  readonly #watchers = new Map<string, FSWatcher>();
  /** It lets the console pass the `authorize` hook of the application. */
  readonly #token = randomSecret();
  #url = '';
  #hasHook = false;
  #files = new Set<string>();
  #current: DevNode | null = null;
  /** The process for the next save. It has loaded the server already, which is most of a start. */
  #spare: DevNode | null = null;
  #isStopped = false;

  constructor(args: readonly string[], entries: readonly string[], inspector: HostAndPort | null) {
    this.#inspector = inspector;
    this.#args = args;
    this.#entries = entries.map((file) => resolve(file));
  }

  /**
   * @param url where clients reach the node
   * @returns undefined if the node has ended, and has said why
   * @throws UsageError when the code cannot be loaded
   */
  async start(url: string): Promise<DevCode | undefined> {
    this.#url = url;
    const node = this.#fork(false);
    const loaded = await node.load();
    if (loaded.problem !== undefined) throw new UsageError(loaded.problem, 'then start again');
    const first = this.#takeOver(node, loaded);
    this.#saves
      .pipe(
        debounceTime(SETTLE_MS),
        filter(() => !this.#isStopped),
        switchMap(() => this.#load()),
        concatMap((next) => first.then(() => this.#reload(...next)).then(() => this.#prepareSpare())),
      )
      .subscribe();
    if (!(await first)) return undefined;
    this.#prepareSpare();
    return loaded;
  }

  get consoleUrl(): string {
    return `${this.#url}/ui/${this.#hasHook ? `#token=${this.#token}` : ''}`;
  }

  /** The process id of the node. */
  get pid(): number | undefined {
    return this.#current?.pid;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all([...this.#nodes].map((node) => node.stop()));
  }

  #fork(isSpare: boolean): DevNode {
    const node = new DevNode(this.#args, this.#token, isSpare);
    this.#nodes.add(node);
    void node.ended.then(() => {
      this.#nodes.delete(node);
      if (node !== this.#current || this.#isStopped) return;
      this.#lose('the node exited and is restarting');
      this.#saves.next();
    });
    return node;
  }

  #prepareSpare(): void {
    if (!this.#isStopped) this.#spare ??= this.#fork(true);
  }

  /** Loads the code in a new process. A later save ends that, if it still loads. */
  #load(): Observable<readonly [DevNode, DevLoadResult, startMs: number]> {
    return new Observable((subscriber) => {
      const node = this.#spare?.hasEnded === false ? this.#spare : this.#fork(false);
      this.#spare = null;
      const startMs = monotonicMs();
      let isLoaded = false;
      void node.load().then((loaded) => {
        isLoaded = true;
        subscriber.next([node, loaded, startMs]);
      });
      return () => void (isLoaded || node.stop());
    });
  }

  async #reload(node: DevNode, loaded: DevLoadResult, startMs: number): Promise<void> {
    if (this.#isStopped) return;
    const { consoleUrl } = this;
    if (loaded.problem !== undefined) {
      this.problem = loaded.problem;
      // The mistake may be in a file that the old code does not import.
      const named = [...loaded.problem.matchAll(/([^\s(]+):\d+:\d+/g)].map(([, file = '']) => resolve(file));
      this.#watch([...this.#files, ...named]);
      process.stderr.write(
        `✕ ${loaded.problem}\n${this.#current === null ? '' : '  The previous code is still running.\n'}`,
      );
    } else if (await this.#takeOver(node, loaded)) {
      process.stdout.write(
        `✓ Reloaded ${loaded.types.join(', ')} in ${formatMs(monotonicMs() - startMs)}, as process ${node.pid}\n`,
      );
      if (this.consoleUrl !== consoleUrl) process.stdout.write(`Console  ${this.consoleUrl}\n`);
    }
  }

  /** Resolves with whether the node serves. */
  async #takeOver(node: DevNode, { files, hasHook }: DevCode): Promise<boolean> {
    this.#hasHook = hasHook;
    this.#watch([...this.#entries, ...files]);
    this.target.next(undefined);
    const old = this.#current;
    this.#current = null;
    await old?.stop();
    const url = await node.start(this.#inspector);
    if (url !== null) [this.#current, this.problem] = [node, null];
    if (url === null && old !== null && !this.#isStopped)
      this.#lose('the node has not started; save the file to try again');
    else this.target.next(url);
    return url !== null;
  }

  #lose(problem: string): void {
    this.#current = null;
    this.problem = problem;
    this.target.next(null);
    process.stderr.write(`✕ ${this.problem}\n`);
  }

  /** Watches directories, because many editors replace a file. */
  #watch(files: readonly string[]): void {
    this.#files = new Set(files);
    for (const directory of files.map((file) => dirname(file))) {
      if (this.#watchers.has(directory) || !existsSync(directory)) continue;
      const watcher = watch(directory, (_, name) => {
        const file = join(directory, name ?? '');
        // Broken code may lack a file that the user now creates.
        if (this.#files.has(file) || (this.problem !== null && SOURCE.test(file))) this.#saves.next();
      });
      this.#watchers.set(
        directory,
        watcher.on('error', () => this.#watchers.delete(directory)),
      );
    }
  }
}

/** Passes a request to the node. During a reload it waits, so that no client meets a closed port. */
async function forward(reloader: Reloader, asked: IncomingMessage, response: ServerResponse): Promise<void> {
  const target = await firstValueFrom(reloader.target.pipe(filter((url) => url !== undefined)));
  const fail = (status: number, code: number, applied: false | 'unknown', text: string) => {
    if (response.headersSent) return void response.destroy();
    response.writeHead(status, { 'content-type': 'application/json', 'retry-after': '1' });
    response.end(JSON.stringify({ code, text, applied }));
  };
  if (asked.socket.destroyed) return;
  if (target === null)
    return fail(
      503,
      ERROR.temporarilyUnavailable,
      false,
      'the node has exited; see its terminal for the reason',
    );
  const { method, url: path } = asked;
  // The node must see that the request has come in HTTP/1.0, because that shows a proxy in front of this one.
  const via = asked.httpVersion === '1.0' && { via: '1.0 actorum-dev' };
  const passed = request(
    target,
    { method, path, headers: { ...via, ...asked.headers, connection: 'close' } },
    (got) => {
      const { connection: _, ...headers } = got.headers;
      // The console shows it.
      if (path === '/charts' && got.statusCode === 200 && reloader.problem !== null)
        headers['actorum-problem'] = encodeURIComponent(
          String(Buffer.from(shortened(reloader.problem, 1000))),
        );
      response.writeHead(got.statusCode ?? 502, headers).flushHeaders();
      pipeline(got, response, () => {});
    },
  );
  passed.on('error', ({ message }) =>
    fail(504, ERROR.timeout, 'unknown', `the node is not responding: ${message}`),
  );
  response.on('close', () => passed.destroy());
  asked.pipe(passed);
}
