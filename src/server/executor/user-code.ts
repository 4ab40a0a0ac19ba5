import { ExecutorProcess, type ProcessListener } from '../../actors/executor/child-process.ts';
import { Executor, type Launch } from '../../actors/executor/executor.ts';
import { InProcessExecutor, launchInProcess } from '../../actors/executor/in-process.ts';
import { buildOutlinedTypes } from '../../actors/executor/outline.ts';
import { NO_SANDBOX } from '../../actors/executor/ports.ts';
import type { Runner } from '../../actors/executor/runner.ts';
import { openSandbox } from '../../actors/executor/sandbox.ts';
import type { ActorTypes } from '../../actors/model/actor-types.ts';
import { ActorTracer } from '../../actors/step/actor-monitor.ts';
import { afterThisTurn, monotonicMs, NamedTimers, wallMs } from '../../host/clock.ts';
import { createLogger, type Logger } from '../../host/log.ts';
import { UsageError } from '../../util/usage.ts';
import { type Authorize, createHook } from '../http/authorization.ts';
import { createRemoteHook, createServerCalls } from '../http/executor-calls.ts';
import type { ServeOptions } from '../options.ts';
import { logNotice, type UserCode } from '../running-node.ts';

type Options = Pick<ServeOptions, 'stepTimeoutMs' | 'executorTimeoutMs' | 'logLevel' | 'logFormat'>;
type Loaded = Parameters<ProcessListener['onLoad']>[0];

/**
 * Runs the user's machines on the node's own thread. Timeouts then cannot interrupt code that runs after an `await`.
 * @param ownsProcess false if the node is embedded in an application, whose uncaught errors it must not intercept
 */
export function runInProcess(
  types: ActorTypes,
  { stepTimeoutMs, executorTimeoutMs }: Pick<Options, 'stepTimeoutMs' | 'executorTimeoutMs'>,
  ownsProcess = false,
): UserCode {
  let runner: Runner | undefined;
  const warn = (actor: string | null, text: string) => runner?.reportStray(actor, text);
  const sandbox = types.names.length === 0 ? null : openSandbox({ stepTimeoutMs, ownsProcess, warn });
  const ports = { timers: new NamedTimers(), defer: afterThisTurn };
  const host = {
    ...ports,
    types,
    sandbox: sandbox ?? NO_SANDBOX,
    invocationTimeoutMs: executorTimeoutMs,
    tracer: new ActorTracer(),
    calls: createServerCalls(types),
    nowMs: monotonicMs,
    wallMs,
  };
  const executor = new InProcessExecutor(
    launchInProcess(host, (started) => {
      runner = started;
    }),
    host,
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
 * @param isDev if true, the loaded modules are listed, and the hook runs in the first process, for debugging
 * @throws UsageError if the modules cannot be loaded
 */
export async function runInChildProcess(
  files: readonly string[],
  options: Options,
  log: Logger,
  isDev = false,
): Promise<UserCode & Debuggable> {
  let types: ActorTypes | undefined;
  const main = await startExecutor(files, options, isDev, ({ outline }) => {
    const loaded = buildOutlinedTypes(outline);
    if (types !== undefined && types.fingerprint !== loaded.fingerprint)
      log.warn(`the restarted executor has loaded changed machines from ${files.join(', ')}`);
    types ??= loaded;
    types.replace(loaded);
  });
  const { hasHook } = main.loaded.outline;
  const guard =
    hasHook && !isDev
      ? await startExecutor(files, options, false, () => {}).catch(async (error) => {
          await stop(main.executor);
          throw error;
        })
      : main;
  if (guard !== main) guard.executor.notices.subscribe((notice) => logNotice(log, notice));
  return {
    types: types as ActorTypes,
    executor: main.executor,
    hook: hasHook ? createRemoteHook(guard.executor) : null,
    modules: main.loaded.modules,
    inspect: main.inspect,
    close: async () => void (await Promise.all([stop(main.executor), stop(guard.executor)])),
  };
}

/** Starts an executor process, and resolves when it has loaded the modules. `onLoad` is also called after each restart. */
function startExecutor(
  files: readonly string[],
  { stepTimeoutMs, executorTimeoutMs: timeoutMs, logLevel, logFormat }: Options,
  listsModules: boolean,
  onLoad: (loaded: Loaded) => void,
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
    const launch: Launch = (listener, reportsTasks) => {
      child = new ExecutorProcess(
        { files, stepTimeoutMs, timeoutMs, reportsTasks, listsModules },
        {
          ...listener,
          onLoad(loaded) {
            onLoad(loaded);
            if (inspected !== null) inspect(inspected);
            listener.onLoad();
            resolve({ executor, loaded, inspect });
          },
          onRefusal: ({ message, hint }) => reject(new UsageError(message, hint)),
          onOutput: (text, stream) => output[stream === 'stdout' ? 'info' : 'warn'](text, { stream }),
          onEnd(ending) {
            listener.onEnd(ending);
            reject(
              new UsageError(`${files.join(', ')} cannot be loaded: ${ending.reason}`, 'correct the module'),
            );
          },
        },
      );
      return child;
    };
    const executor = new Executor(launch, { timers: new NamedTimers(), defer: afterThisTurn }, timeoutMs);
  });
}

function stop(executor: Executor): Promise<void> {
  return new Promise((resolve) => executor.stop(resolve));
}
