import { dirname, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import {
  afterThisTurn,
  createLogger,
  type Logger,
  monotonicMs,
  NamedTimers,
  wallMs,
} from '../../core/platform/index.ts';
import { UsageError } from '../../core/util/index.ts';
import type { ExecutorProcess, ProcessListener } from '../actors/executor/child-process.ts';
import { findChangeOnDisk, findReplacedFile } from '../actors/executor/code-version.ts';
import { callErrorHook } from '../actors/executor/error-hook.ts';
import { Executor, type Launch } from '../actors/executor/executor.ts';
import { InProcessExecutor, launchInProcess } from '../actors/executor/in-process.ts';
import { buildOutlinedTypes } from '../actors/executor/outline.ts';
import { NO_SANDBOX } from '../actors/executor/ports.ts';
import type { Runner } from '../actors/executor/runner.ts';
import { openSandbox } from '../actors/executor/sandbox.ts';
import { SpareExecutor } from '../actors/executor/spare.ts';
import type { ActorTypes } from '../actors/model/actor-types.ts';
import { Codec } from '../actors/model/values.ts';
import { ActorTracer } from '../actors/step/actor-monitor.ts';
import { type Authorize, createHook } from '../http/authorization.ts';
import { createRemoteHook, createServerCalls } from '../http/executor-calls.ts';
import type { CommonOptions } from '../options/serve-options.ts';
import { logNotice } from '../start/log-notice.ts';
import type { UserCode } from '../start/running-node.ts';

type Limits = Pick<CommonOptions, 'stepTimeoutMs' | 'executorTimeoutMs'> &
  Partial<Pick<CommonOptions, 'onError'>>;
type Options = Limits & Pick<CommonOptions, 'logLevel' | 'logFormat'>;
type Loaded = Parameters<ProcessListener['onLoad']>[0];

/**
 * Runs the user's machines on the node's own thread. Timeouts then cannot interrupt code that runs after an `await`.
 */
export function runInProcess(
  types: ActorTypes,
  { stepTimeoutMs, executorTimeoutMs, onError }: Limits,
): UserCode {
  let runner: Runner | undefined;
  const warn = (actor: string | null, text: string) => runner?.reportStray(actor, text);
  const sandbox = types.names.length === 0 ? null : openSandbox({ stepTimeoutMs, ownsProcess: false, warn });
  const ports = { timers: new NamedTimers(), defer: afterThisTurn };
  const deps = {
    ...ports,
    types,
    sandbox: sandbox ?? NO_SANDBOX,
    invocationTimeoutMs: executorTimeoutMs,
    onError,
    tracer: new ActorTracer(),
    calls: createServerCalls(types),
    nowMs: monotonicMs,
    wallMs,
  };
  const executor = new InProcessExecutor(
    launchInProcess(deps, (started) => {
      runner = started;
    }),
    deps,
  );
  return {
    types,
    executor,
    hook: types.authorize === undefined ? null : createHook(types.authorize as Authorize, types.codec),
    close: () => stop(executor).then(() => sandbox?.close()),
  };
}

/** The extra features of an executor process that `actorum dev` uses for reloading and debugging. */
export type Debuggable = {
  /** The files of the user's modules and their imports, except those in `node_modules`. */
  readonly modules: readonly string[];
  /** Opens the Node.js inspector in the executor process, and again after each restart. */
  inspect(address: { readonly host: string; readonly port: number }): void;
};

/**
 * Runs the machines of these modules in an executor process. If the modules export an `authorize` hook, it runs in a
 * second process, so that requests are still authorized while an actor blocks the first.
 * @param isDev if true, the hook runs in the first process, for debugging
 * @throws UsageError if the modules cannot be loaded
 */
export async function runInChildProcess(
  files: readonly string[],
  options: Options,
  log: Logger,
  isDev = false,
): Promise<UserCode & Debuggable> {
  const main = await startExecutor(files, options, null);
  const { hasHook, warnings } = main.loaded.outline;
  for (const warning of warnings) log.warn(warning);
  const guard =
    hasHook && !isDev
      ? await startExecutor(files, options, main.loaded).catch(async (error) => {
          await stop(main.executor);
          throw error;
        })
      : main;
  if (guard !== main) {
    guard.executor.notices.subscribe((notice) => logNotice(log, notice));
    guard.executor.failures.subscribe((reason) => main.executor.fail(reason));
  }
  // With `new URL('.', import.meta.url)`, Next.js would parse and copy every file of this directory.
  const own = dirname(fileURLToPath(import.meta.url)) + sep;
  return {
    types: buildOutlinedTypes(main.loaded.outline),
    executor: main.executor,
    hook: hasHook ? createRemoteHook(guard.executor) : null,
    modules: [...main.loaded.version.keys()].filter(
      (file) => !file.includes('node_modules') && !file.startsWith(own),
    ),
    inspect: main.inspect,
    close: async () => void (await Promise.all([stop(main.executor), stop(guard.executor)])),
  };
}

/**
 * Starts an executor process, and resolves when it has loaded the modules. A node runs one version of the code, so the
 * executor fails for good if a restart finds another version on disk.
 * @param expected what the node's first executor has loaded, or null if this is the first
 */
function startExecutor(
  files: readonly string[],
  { stepTimeoutMs, executorTimeoutMs: timeoutMs, logLevel, logFormat, onError }: Options,
  expected: Loaded | null,
): Promise<{
  readonly executor: Executor;
  readonly loaded: Loaded;
  readonly inspect: Debuggable['inspect'];
}> {
  // Lower the default level `warn` to `info` for the executor's output, so that the user's `console.log` is shown.
  const output = createLogger(logLevel === 'warn' ? 'info' : logLevel, undefined, logFormat);
  let inspected: Parameters<Debuggable['inspect']>[0] | null = null;
  let child: ExecutorProcess | undefined;
  const inspect: Debuggable['inspect'] = (address) => {
    inspected = address;
    child?.post({ type: 'inspect', ...address });
  };
  return new Promise((resolve, reject) => {
    let first = expected;
    const refuse = (changed: string) => {
      const problem = `${changed} has changed or is gone since this node started, and a node runs one version of the code`;
      const hint = 'restart the node to deploy what is on disk';
      executor.fail(`${problem}; ${hint}`);
      reject(new UsageError(problem, hint));
    };
    const spare = new SpareExecutor(async () => (await findChangeOnDisk(first!.version)) !== undefined);
    const onOutput: ProcessListener['onOutput'] = (text, stream) =>
      output[stream === 'stdout' ? 'info' : 'warn'](text, { stream });
    const launch: Launch = (listener, reportsTasks) => {
      let hasLoaded = false;
      const settings = {
        files,
        stepTimeoutMs,
        timeoutMs,
        reportsTasks,
        forwardsErrors: onError !== undefined,
      };
      child = spare.launch(settings, {
        ...listener,
        onLoad(loaded) {
          hasLoaded = true;
          first ??= loaded;
          const changed = findChange(first, loaded);
          if (changed !== undefined) return refuse(changed);
          if (inspected !== null) inspect(inspected);
          listener.onLoad();
          resolve({ executor, loaded, inspect });
        },
        onRefusal: ({ message, hint }) => reject(new UsageError(message, hint)),
        onError: ({ encoded, where }) =>
          onError && callErrorHook(onError, new Codec().decode(encoded), where, output.warn),
        onOutput,
        onSlow: () =>
          void (
            executor.isRunning &&
            inspected === null &&
            spare.prepare(settings, onOutput).catch(() => {})
          ),
        onEnd(ending) {
          listener.onEnd(ending);
          // A restart has taken the spare by now.
          spare.discard();
          // Unchanged modules get further attempts, because they may need a service that is down.
          if (!hasLoaded && first !== null && executor.problem !== null)
            void findChangeOnDisk(first.version).then((file) => file && refuse(file));
          reject(
            new UsageError(`${files.join(', ')} cannot be loaded: ${ending.reason}`, 'correct the module'),
          );
        },
      });
      return child;
    };
    const executor = new Executor(launch, { timers: new NamedTimers(), defer: afterThisTurn }, timeoutMs);
  });
}

/** Names what differs between two loads of the modules. Equal files can still build other machines from other data. */
function findChange(first: Loaded, { version, outline }: Loaded): string | undefined {
  const file = findReplacedFile(first.version, version);
  if (file !== undefined) return file;
  if (outline.hasHook !== first.outline.hasHook) return 'the authorize hook';
  return outline.fingerprint === first.outline.fingerprint
    ? undefined
    : `a machine of ${outline.files.join(', ')}`;
}

function stop(executor: Executor): Promise<void> {
  return new Promise((resolve) => executor.stop(resolve));
}
