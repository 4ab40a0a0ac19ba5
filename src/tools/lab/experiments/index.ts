import { commitWaitExperiment } from './commit-wait.ts';
import type { Experiment } from './experiment.ts';
import { metadataExperiment } from './metadata.ts';
import { amnesia, backwardStep, causalSkew, skewLoss, tombstone } from './schedules.ts';
import { siblings } from './siblings.ts';

/** All experiments, in a suitable order for teaching. */
export const EXPERIMENTS: readonly Experiment[] = [
  skewLoss,
  causalSkew,
  backwardStep,
  tombstone,
  metadataExperiment,
  siblings,
  commitWaitExperiment,
  amnesia,
];
