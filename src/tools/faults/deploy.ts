import type { Fault } from './fault.ts';
import { killed } from './kill.ts';

/** The most deploys of new code in a run. */
export const LAST_BUILD = 20;

/** Whether a build knows no event that actors send to each other. A run never ends with such a build. */
export const lacksMessages = (build: number) => build % 4 === 1;

/**
 * A node restarts with changed code: the next build, the one that others have already, or the one before. Each build has
 * edited machines, and every second one a later version of them (`src/server/testing/scenario/environment.ts`).
 */
export const deploy: Fault<'kill' | null> = {
  name: 'deploy',
  colour: '#2f8f6b',
  help: 'a node hands over and restarts with changed machines, or is rolled back (--actors)',
  breaks: () => ['crash-free', 'crash-stop'],
  parameter: { words: { kill: 'it is killed instead' } },
  needsLog: true,
  needsActors: true,
  needsSimulator: true,
  perSecond: 0.5,
  drawn: { share: 0.5, as: ['@0.5', '@2', ':kill@1'] },
  inject(cluster, how) {
    const { prng, nodes } = cluster;
    const node = cluster.draw(prng.chance(0.5));
    if (node === null || !node.isRunning) return null;
    const latest = Math.max(...nodes.map(({ build = 0 }) => build));
    const next = (node.build ?? 0) < latest ? latest : Math.min(LAST_BUILD, latest + 1);
    node.build = prng.chance(0.25) ? Math.max(0, (node.build ?? 0) - 1) : next;
    const text = `${node.name} gets build ${node.build}`;
    if (how === 'kill') return { ...killed(cluster, [node], 'lost'), text };
    node.handOver?.();
    // Also restart a node that another fault has paused meanwhile. Otherwise it would keep shutting down forever.
    const end = () => (node.isDown ? undefined : killed(cluster, [node], 'lost').end?.());
    return { nodes: [node.name], text, lastsMs: [10, 500], end };
  },
};
