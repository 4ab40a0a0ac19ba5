import type { TraceRecord } from '../../../src/core/trace/format.ts';
import type { SimulationOptions } from '../../../src/tools/simulator/options.ts';
import { LogRun } from '../../../src/tools/simulator/stores/log-run.ts';

/** The trace of a simulation, without its header. */
export function recordsOf(options: SimulationOptions): TraceRecord[] {
  const records: TraceRecord[] = [];
  new LogRun(options, undefined, (record) => {
    records.push(record);
    return true;
  }).run();
  return records;
}
