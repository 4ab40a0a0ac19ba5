import { durableActorTests } from './durable-actor.model.ts';
import { executorTests } from './executor.model.ts';
import { gossipTests } from './gossip.model.ts';
import { leaseTests } from './lease.model.ts';
import { lwwTests } from './lww.model.ts';
import { maelstromIoTests } from './maelstrom-io.model.ts';
import { ownershipTests } from './ownership.model.ts';
import { raftTests } from './raft.model.ts';
import { registerTests } from './register.model.ts';
import { requestTests } from './request.model.ts';
import { rywReadTests } from './ryw-read.model.ts';
import { sessionTests } from './session.model.ts';
import { siblingsTests } from './siblings.model.ts';
import type { ChartTests } from './subject.ts';
import { tokenWaitTests } from './token-wait.model.ts';
import { tombstoneTests } from './tombstone.model.ts';

/** The tests of every chart in the catalogue, each in its own file. */
export const MODELS: readonly ChartTests[] = [
  raftTests,
  requestTests,
  maelstromIoTests,
  registerTests,
  leaseTests,
  lwwTests,
  siblingsTests,
  sessionTests,
  rywReadTests,
  tokenWaitTests,
  gossipTests,
  tombstoneTests,
  durableActorTests,
  executorTests,
  ownershipTests,
];

/** Charts of the catalogue without a model, each with the reason. */
export const WITHOUT_MODEL: { readonly [chart: string]: string } = {};
