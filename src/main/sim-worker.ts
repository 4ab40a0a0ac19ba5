import { Worker } from 'node:worker_threads';
import type { performPlayTask } from '../tools/cli/play-protocol.ts';
import { registerActors, registerProtocol } from '../tools/cli/sim.ts';
import { MODULE_RUNS, replyTo, type SimulationTask } from '../tools/simulator/task.ts';

/** A process of `startWorkers` (worker-pool.ts). Its argument is the module of a scenario, or empty. */

/**
 * Ends the process when its parent has ended, even if the parent was killed. The sign is that the pipe at stdin
 * closes. This runs in its own thread, because the main thread may be busy for minutes.
 */
const WATCH = `
const { Socket } = require('node:net');
const end = () => process.kill(process.pid, 'SIGKILL');
new Socket({ fd: 0 }).on('error', () => {}).on('close', end).resume();
`;

const loadServerTools = () => import('../server/cli/scenarios.ts');

// Without the Node flags of this process: the thread needs no loader for TypeScript.
new Worker(WATCH, { eval: true, execArgv: [] }).unref();
// Ctrl-C reaches the whole process group. The parent decides what becomes of the task.
process.on('SIGINT', () => {});
// The parent's stdout has the results in order. What the user's machines print must not come between them.
process.stdout.write = () => true;
if (process.argv[2]) await registerActors(process.argv[2], loadServerTools);

export default async (task: SimulationTask) => {
  const file = task.options.protocol?.file;
  if (file !== undefined && !MODULE_RUNS.has(file)) await registerProtocol(file);
  return replyTo(task);
};

/** Loads the model checker on demand, so that the workers of `sim` start without it. */
export const play: typeof performPlayTask = async (task) =>
  (await import('../tools/cli/play-protocol.ts')).performPlayTask(task);
