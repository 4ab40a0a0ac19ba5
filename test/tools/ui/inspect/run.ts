import {
  TRACE_FORMAT,
  TRACE_VERSION,
  type TraceHeader,
  type TraceRecord,
} from '../../../../src/core/trace/format.ts';
import { readNemesis } from '../../../../src/tools/faults/grammar.ts';
import { drawOptions } from '../../../../src/tools/simulator/options.ts';
import { recordsOf } from '../../../core/trace/records.ts';

/** A simulated run of three nodes with all kinds of faults. */
export const HEADER: TraceHeader = {
  format: TRACE_FORMAT,
  version: TRACE_VERSION,
  program: 'actorum 0',
  ran: 'sim',
  command: 'actorum sim --seed 58',
  seed: 58,
  nodes: ['n1', 'n2', 'n3'],
  time: 'virtual',
  charts: ['raft'],
};

export const RECORDS: readonly TraceRecord[] = recordsOf({
  ...drawOptions(58, 'lin-kv'),
  nodes: 3,
  seconds: 8,
  opsPerSecond: 60,
  maxDelayMs: 30,
  nemesis: readNemesis('kill@0.5,pause@0.5,partition@1,loss:0.05,duplicate:0.2,transfer@0.5'),
});
