import { merge } from 'rxjs';
import type { Logger } from '../../core/platform/index.ts';
import { UsageError } from '../../core/util/index.ts';
import type { ServeOptions } from '../options/serve-options.ts';
import { isLoopbackHost } from '../transport/sockets.ts';
import { type Closers, startWithClosers } from './closers.ts';
import { startConflictStore } from './conflict-start.ts';
import { startRaft } from './raft-start.ts';
import { restartAfterDiscard } from './restarting-node.ts';
import type { Serving, Started, UserCode } from './running-node.ts';

/**
 * Starts a node on the store that the options select: Raft, PostgreSQL or the conflict store.
 * @param code the user's machines and their executor. The node closes it when it stops or fails to start
 * @returns null if the data directory is corrupt or belongs to another node. The reason is logged
 * @throws UsageError if an address or the data directory cannot be used
 */
export function serve(options: ServeOptions, code: UserCode, log: Logger): Promise<Serving | null> {
  return startWithClosers(async (closers) => {
    closers.add(() => code.close());
    const mayBePublic = checkAccess(options, code);
    const started = await startStore(options, code, log, closers);
    if (started === null) return null;
    const reloads = options.credentials.hasFiles ? options.credentials.watch(log) : null;
    closers.add(() => reloads?.unsubscribe());
    return Object.assign(started, { mayBePublic, failures: merge(started.failures, code.executor.failures) });
  });
}

/**
 * Checks the options that depend on the `authorize` hook, which is known only when the user's code is loaded.
 * @returns whether strangers may reach the HTTP interface
 */
function checkAccess(options: ServeOptions, code: UserCode): boolean {
  const { formatOption } = options;
  const hasHook = (options.access.authorize ?? code.hook) !== null;
  if (options.kind === 'raft' && options.etcd !== null && hasHook) {
    throw new UsageError(
      `${formatOption('etcd')} would bypass the authorize hook, which checks only HTTP requests`,
      'leave one out, or serve the clients of etcd from a cluster of their own',
    );
  }
  const mayBePublic = hasHook || options.credentials.current.tokens !== null || options.isInsecure;
  const name = options.access.hosts.find((host) => !isLoopbackHost(host.replace(/^.*\.(?=localhost$)/, '')));
  const isLocal = isLoopbackHost(options.http.host);
  if (mayBePublic || (isLocal && name === undefined)) return mayBePublic;
  throw new UsageError(
    isLocal
      ? `${formatOption('allowHost')} ${name} lets every visitor of that host read and write`
      : `${formatOption('http')} ${options.http.host} is open to other machines, and TLS alone lets every client read and write`,
    `add ${formatOption('tokenFile')} or an authorize hook (docs/access.md), or ${formatOption('insecure')} in a network that you trust`,
  );
}

async function startStore(
  options: ServeOptions,
  code: UserCode,
  log: Logger,
  closers: Closers,
): Promise<Started | null> {
  if (options.kind === 'conflict') return startConflictStore(options, code, log, closers);
  if (options.kind === 'postgres') {
    const { startWorker } = await import('./postgres-start.ts');
    return startWorker(options, code, log, closers);
  }
  // Loading gRPC blocks the thread. A node that is already running would miss heartbeats.
  if (options.etcd !== null) await import('../etcd/index.ts');
  // A restart keeps the user's code, so each run of the node has a stack of its own.
  const raft = await restartAfterDiscard(
    () => startWithClosers((own) => startRaft(options, code, log, own)),
    log,
  );
  if (raft !== null) closers.add(raft.close);
  return raft;
}
