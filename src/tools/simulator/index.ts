/** What the server uses of this folder. */

export type { EndedCall } from './clients.ts';
export { PLAIN, SimulatedDrive } from './drive.ts';
export { SimulatedHost } from './host.ts';
export type { SimulationOptions } from './options.ts';
export { type Phase, until } from './run.ts';
export { Schedule, simulatedTimers } from './schedule.ts';
export { LogRun } from './stores/log-run.ts';
export { createRun } from './task.ts';
