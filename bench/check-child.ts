import { check } from '../src/testing/model-check/check.ts';
import { PROTOCOLS } from '../src/testing/model-check/protocols/index.ts';
import type { SearchOptions } from '../src/testing/model-check/result.ts';
import { cpuUs, report, taskOf } from './child.ts';

export type CheckTask = {
  readonly limits: { readonly [limit: string]: number };
  readonly maxStates: number;
  readonly without: Pick<SearchOptions, 'symmetry' | 'partialOrder'>;
};

export type CheckFigures = {
  readonly states: number;
  readonly steps: number;
  readonly seconds: number;
  /** The most memory that the tables of the search had. */
  readonly bytes: number;
  readonly complete: boolean;
};

const { limits, maxStates, without } = taskOf<CheckTask>();
const raft = PROTOCOLS.find(({ name }) => name === 'raft');
if (raft === undefined) throw new Error('there is no protocol "raft"');
const none = Object.fromEntries(Object.keys(raft.limits).map((limit) => [limit, 0]));
let most = 0;
const began = cpuUs();
const { states, steps, bytes, complete } = check(raft.modelOf({ ...none, nodes: 3, ...limits }), {
  ...without,
  maxStates,
  onProgress(progress) {
    most = Math.max(most, progress.bytes);
    return false;
  },
});
report({
  states,
  steps,
  seconds: (cpuUs() - began) / 1e6,
  bytes: Math.max(most, bytes),
  complete,
} satisfies CheckFigures);
