import { existsSync, writeFileSync } from 'node:fs';
import { createAnswer, agent as original } from '../../../examples/agent/agent.ts';
import { createFakeModel } from '../../../examples/agent/fake-model.ts';

/** The example's agent. Its first answer hangs after three words, and creates the file `AGENT_HAS_HUNG`. */

const file = process.env.AGENT_HAS_HUNG!;
const model = createFakeModel(async (position) => {
  if (position < 3 || existsSync(file)) return;
  writeFileSync(file, '');
  await new Promise(() => {});
});

export const agent = original.provide({ actors: { answer: createAnswer(model) } });
