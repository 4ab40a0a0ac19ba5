import type { ActorType, ActorTypes } from '../model/actor-types.ts';
import { splitName } from '../model/record.ts';
import { exportActor } from '../step/export.ts';
import { checkImport } from '../step/import.ts';
import { LiveActor, type StepContext } from '../step/live-actor.ts';
import { show } from '../step/step.ts';
import type { ShowCall } from './protocol.ts';
import { type ValidateCall, validateField } from './validation.ts';

export type ActorCalls = ReturnType<typeof createActorCalls>;

/** Returns the functions that a node can call in every executor. They may run user code, but take no step. */
export function createActorCalls(types: ActorTypes, context: StepContext) {
  const withActor = <T>(name: string, run: (live: LiveActor) => T): T => {
    const live = new LiveActor(types, types.get(splitName(name)[0]) as ActorType, name, context);
    return live.runAs('runtime', () => run(live));
  };
  return {
    show: ({ name, row }: ShowCall) => show(types, name, row, context),
    validate: (call: ValidateCall) => validateField(types, call),
    checkImport: ({ name, text }: { readonly name: string; readonly text: string }) =>
      withActor(name, (live) => checkImport(live, types.codec.decode(text))),
    exportActor: ({ name, row }: ShowCall) => withActor(name, (live) => exportActor(live, row)),
  };
}
