import { stepWithStockXState } from '../src/runtime/step.ts';
import { simulate } from '../src/testing/simulator/log-run.ts';
import type { SimulationOptions } from '../src/testing/simulator/options.ts';
import { cpuUs, report, taskOf } from './child.ts';

export type SimTask = {
  readonly options: SimulationOptions;
  readonly isStock: boolean;
  readonly warmUpSeconds: number;
};
/** Simulated seconds in a second of time and of CPU time. */
export type SimFigures = {
  readonly perSecond: number;
  readonly perCpuSecond: number;
  readonly traceHash: string;
};

/** One simulation, after others of the same length with other seeds: V8 has compiled everything by then. */
const { options, isStock, warmUpSeconds } = taskOf<SimTask>();
stepWithStockXState(isStock);
for (let run = 1; (run - 1) * options.seconds < warmUpSeconds; run += 1)
  simulate({ ...options, seed: options.seed + run * 1_000_000 });

const startMs = performance.now();
const startUs = cpuUs();
const { stats, traceHash, failure } = simulate(options);
if (failure !== null) throw new Error(`seed ${options.seed} failed, so it measures nothing: ${failure}`);
const figures: SimFigures = {
  perSecond: stats.virtualSeconds / ((performance.now() - startMs) / 1000),
  perCpuSecond: stats.virtualSeconds / ((cpuUs() - startUs) / 1e6),
  traceHash,
};
report(figures);
