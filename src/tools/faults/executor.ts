import type { Fault } from './fault.ts';

const SHARED = { parameter: null, needsLog: true, needsActors: true, needsSimulator: true } as const;

/** The leader's executor stops responding for a while. If that exceeds its timeout, the node replaces it. */
export const executorHangs: Fault<null> = {
  ...SHARED,
  name: 'executor-hangs',
  colour: '#8a6d1f',
  help: "the process that runs the leader's machines becomes unresponsive (--actors)",
  breaks: () => ['synchronous'],
  perSecond: 0.3,
  drawn: { share: 0.4, as: ['@0.2', '@0.6'] },
  inject({ draw }) {
    const node = draw(true);
    if (!node?.isRunning || node.executor == null) return null;
    return { nodes: [node.name], lastsMs: [50, 2000], end: node.executor.hang() };
  },
};

/** The leader's executor ends without a warning. Its running steps, its invocations and their events are lost. */
export const executorDies: Fault<null> = {
  ...SHARED,
  name: 'executor-dies',
  colour: '#a3482f',
  help: "the process that runs the leader's machines is killed (--actors)",
  breaks: () => [],
  perSecond: 0.5,
  drawn: { share: 0.4, as: ['@0.5', '@3'] },
  inject({ draw }) {
    const node = draw(true);
    if (!node?.isRunning || node.executor == null) return null;
    node.executor.kill();
    return { nodes: [node.name] };
  },
};
