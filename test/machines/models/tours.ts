import type { AnyStateMachine } from 'xstate';
import { planTours } from '../../../src/tools/model-test/planner.ts';
import { inModel } from '../../../src/tools/model-test/test-path.ts';
import { searchMachine } from '../../../src/tools/paths/exploration.ts';
import type { Path } from '../../../src/tools/paths/found-path.ts';
import type { PartialModel, SearchModel } from '../../../src/tools/paths/model.ts';

/** The tours of a chart without timers and invocations, for `takePath`. */
export function toursOf<M extends AnyStateMachine>(given: PartialModel<M>): Path<M>[] {
  const model = { ...(given as unknown as SearchModel), keepsSteps: true };
  const { paths } = inModel(() => planTours(searchMachine(model), undefined));
  return paths.map((path) => ({
    input: model.inputs?.[path.input],
    events: path.list().flatMap(({ step }) => (step?.kind === 'event' ? [step.event] : [])),
  })) as unknown as Path<M>[];
}
