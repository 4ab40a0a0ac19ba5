import type { Subject } from 'rxjs';
import { invariant } from '../../../machines/assert.ts';
import { canonical } from '../../../machines/json.ts';
import type { Operation, Outcome } from '../../../machines/operations.ts';
import { linearRegisterMachine } from '../../../machines/register/linear.machine.ts';
import { type ActorStep, emit } from '../../runtime/chart-actor.ts';
import { createStepper } from '../../runtime/step.ts';
import type { ActorStore, ActorType } from '../actor-type.ts';

/** The name of a register in the state is this prefix and the canonical text of its key. */
export const KEY = 'key/';

const stepper = createStepper(linearRegisterMachine);
const absent = stepper.start(undefined).snapshot;
const present = stepper.machine.resolveState({
  value: 'present',
  context: { value: null, written: 0, index: 1 },
});

/** The key-value store: one actor of the chart `linear-register` for each key. */
export class KeyRegisters implements ActorType<Operation> {
  readonly operations = ['read', 'write', 'cas', 'delete'] as const;
  readonly #store: ActorStore;
  readonly #steps: Subject<ActorStep> | undefined;

  constructor(store: ActorStore, steps?: Subject<ActorStep>) {
    this.#store = store;
    this.#steps = steps;
  }

  perform(op: Operation, index: number): Outcome {
    const name = KEY + canonical(op.key);
    const stored = this.#store.get(name);
    const before =
      stored === undefined
        ? stepper.at(absent, { value: null, written: 0, index })
        : stepper.at(present, { value: stored[1], written: stored[0], index });
    const { snapshot, effects } = stepper.step(before, op);
    if (this.#steps?.observed) {
      const actor = `register ${name.slice(KEY.length)}`;
      emit(this.#steps, { actor, chart: stepper.machine.id, event: op, before: null, snapshot, effects });
    }
    const answer = effects[0];
    invariant(
      answer !== undefined && effects.length === 1,
      'a register answers every operation once',
      () => op,
    );
    if (op.type !== 'read' && answer.outcome.type !== 'error') {
      const { written, value } = snapshot.context;
      this.#store.set(name, snapshot.value === 'present' ? [written, value] : undefined);
    }
    return answer.outcome;
  }
}
