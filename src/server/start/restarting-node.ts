import { ReplaySubject } from 'rxjs';
import type { Logger } from '../../core/platform/index.ts';
import { messageOf } from '../../core/util/index.ts';
import type { Serving } from './running-node.ts';

/**
 * Runs a Raft node, and restarts it within this process whenever it has discarded its state to make room for a snapshot
 * (docs/raft.md#snapshots). Nothing in memory then refers to the old state.
 * @param start starts the node from its directory. It logs the reason for a result of null
 * @returns a node that stands for the latest start; null if the first one has failed
 */
export async function restartAfterDiscard(
  start: () => Promise<Serving | null>,
  log: Logger,
): Promise<Serving | null> {
  const first = await start();
  if (first === null) return null;
  let current = first;
  let isClosed = false;
  /** Resolves when the latest restart has ended, with the reason if it has failed. */
  let restarted: Promise<string | null> = Promise.resolve(null);
  const failures = new ReplaySubject<string>(1);

  function watch({ node, failures: ownFailures }: Serving): void {
    const onFailure = (text: string) => {
      if (!node?.replica.hasDiscardedState || isClosed) return failures.next(text);
      log.warn(text);
      restarted = restart().catch((error) => {
        const reason = `${current.id} could not restart: ${messageOf(error)}`;
        failures.next(reason);
        return reason;
      });
    };
    // Chunks arrive before the node's ports are open, so it may have stopped already.
    if (node?.failure != null) onFailure(node.failure);
    else ownFailures.subscribe(onFailure);
  }

  async function restart(): Promise<null> {
    // The node is still in the turn that has stopped it.
    await Promise.resolve();
    await current.close();
    const next = await start();
    if (next === null) throw new Error('see the error above');
    current = next;
    watch(next);
    return null;
  }

  async function ready(): Promise<string | null> {
    const serving = current;
    const failure = await serving.ready();
    if (failure === null || isClosed || !serving.node?.replica.hasDiscardedState) return failure;
    return (await restarted) ?? ready();
  }

  watch(first);
  return {
    ...first,
    get url() {
      return current.url;
    },
    get actors() {
      return current.actors;
    },
    get node() {
      return current.node!;
    },
    handle: (request, response) => current.handle(request, response),
    failures,
    ready,
    async close() {
      isClosed = true;
      if ((await restarted) === null) await current.close();
    },
  };
}
