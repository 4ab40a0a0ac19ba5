/**
 * Runs a cluster node inside your own process.
 *
 * @example
 * const node = await startNode({ dataDir: 'data', actors: { order } });
 * await node.send('order', 'o-17', { type: 'PAY', amount: 5 });
 * @module actorum/node
 */

import { fileURLToPath } from 'node:url';
import type { Machines } from '../client/wire/machine-types.ts';
import { createLogger, hasRealTimers, isBuilding, type Logger } from '../core/platform/index.ts';
import {
  bindCalls,
  buildActorTypes,
  type EmbeddedNode,
  explainUsageErrors,
  stoppedBy,
} from './embedded/embedded-node.ts';
import { NodeSlot } from './embedded/node-slot.ts';
import { runInChildProcess, runInProcess } from './executor/user-code.ts';
import type { Authorize } from './http/authorization.ts';
import { isModulePath, type ModulePath, type NodeOptions } from './options/node-options.ts';
import { checkOptions, type ServeOptions } from './options/serve-options.ts';
import type { Serving, UserCode } from './start/running-node.ts';
import { serve } from './start/serving.ts';
import { formatHostAndPort } from './transport/sockets.ts';

export type { ActorSnapshot } from '../client/snapshots.ts';
export type { MachineOf, Machines, StatePath, System } from '../client/wire/machine-types.ts';
export type { LogFormat, LogLevel } from '../core/platform/index.ts';
export type { ErrorOrigin, OnError } from './actors/executor/ports.ts';
export type { DurableMeta } from './actors/model/actor-types.ts';
export type { IndexFunction } from './actors/model/indexes.ts';
export type { Migrate, Migrated } from './actors/model/migration.ts';
export type { Issue, Schemas } from './actors/model/schemas.ts';
export type { SourceOptions } from './actors/model/sources.ts';
export type { StoredClass } from './actors/model/values.ts';
export type { Replacement } from './actors/step/restore.ts';
export type { Repair } from './embedded/embedded-node.ts';
export { ActorCallFailed, type CallOptions } from './embedded/embedded-node.ts';
export type {
  AccessAction,
  AccessRequest,
  AccessTarget,
  AnyAccessRequest,
  Authorize,
  AuthorizedSnapshot,
  Identified,
  Limited,
  Verdict,
} from './http/authorization.ts';
export type { ModulePath } from './options/node-options.ts';
export type { PostgresPool } from './stores/postgres/pool.ts';
export type { FieldValue } from './wire/actor-changes.ts';
export type { EmbeddedNode, NodeOptions };

/**
 * Starts a node, and resolves when it can serve requests. If `actors` is a module path, TypeScript cannot infer the
 * machines' types, so pass them: `startNode<{ order: typeof order }>({ actors: 'order.ts' })`.
 *
 * If this process runs the same node already, as after a hot reload, the new one replaces it. During a build, such as
 * `next build`, no node starts, and calls are rejected.
 * @throws Error when an option, an address or the data directory cannot be used; the message says what to do
 */
export async function startNode<A extends Machines = Machines>(
  options: Omit<NodeOptions, 'actors' | 'authorize'> & {
    readonly actors?: A | ModulePath | readonly ModulePath[] | undefined;
    readonly authorize?: Authorize<NoInfer<A>> | undefined;
  } = {},
): Promise<EmbeddedNode<A>> {
  return (await explainUsageErrors(() => start(options as NodeOptions))) as never;
}

/** Throws if a test framework has faked the timers, because a node would then hang. */
function refuseFakeTimers(): void {
  if (hasRealTimers()) return;
  throw new Error(
    'a node needs real timers, and they are faked, for example by vi.useFakeTimers(); ' +
      'use startTestNode of actorum/testing, and move its clock with advance("14 days")',
  );
}

async function start(options: NodeOptions): Promise<EmbeddedNode> {
  refuseFakeTimers();
  const checked = checkOptions(options);
  if (isBuilding()) return createInertNode(checked);
  const log = createLogger(checked.logLevel, undefined, checked.logFormat);
  const slot = NodeSlot.of(options, checked);
  await slot.replace(
    () => openCode(options, checked, log),
    (code) => serveUntilReady(checked, code, log),
  );
  const getServer = () => {
    refuseFakeTimers();
    return slot.get();
  };
  return {
    ...bindCalls(getServer, slot),
    get id() {
      return slot.latest.id;
    },
    get url() {
      return slot.latest.url;
    },
    ...stoppedBy(() => slot.stop()),
  };
}

/** A node that was started by a build would fire real timers. This one opens no store and no port. */
function createInertNode({ id, http, credentials }: ServeOptions): EmbeddedNode {
  const refuse = () => {
    throw new Error(
      'a node does not run during a build; render this route at request time. ' +
        "In Next.js, add: export const dynamic = 'force-dynamic'",
    );
  };
  const url = `${credentials.current.tls === null ? 'http' : 'https'}://${formatHostAndPort(http)}`;
  return { ...bindCalls(refuse), id, url, ...stoppedBy(async () => {}) };
}

async function serveUntilReady(options: ServeOptions, code: UserCode, log: Logger): Promise<Serving> {
  const problems: string[] = [];
  let logError = (text: string): void => void problems.push(text);
  const serving = await serve(options, code, { ...log, error: (text) => logError(text) });
  logError = log.error;
  if (serving === null) throw new Error(problems.join('; '));
  serving.failures.subscribe(log.error);
  const failure = await (serving.started ?? serving.ready)();
  if (failure === null) return serving;
  await serving.close();
  throw new Error(failure);
}

async function openCode({ actors = {} }: NodeOptions, options: ServeOptions, log: Logger): Promise<UserCode> {
  const paths = [actors].flat().filter(isModulePath);
  const files = paths.map((path) =>
    path instanceof URL || path.startsWith('file:') ? fileURLToPath(path) : path,
  );
  if (files.length > 0) return runInChildProcess(files, options, log);
  const types = await buildActorTypes(actors as Machines);
  for (const warning of types.listWarnings()) log.warn(warning);
  return runInProcess(types, options);
}
