import { EMPTY_VECTOR, join, type VersionVector } from '../../../../machines/clocks/version-vector.ts';
import { NO_LINEAGE } from '../../../../machines/register/lineage.ts';
import type { Owner } from '../../../../machines/register/owner.ts';
import {
  type SiblingsEvent,
  siblingsRegisterMachine,
} from '../../../../machines/register/siblings.machine.ts';
import type { Versions } from '../../../../machines/register/versions.ts';
import type { Json } from '../../../../machines/util/json.ts';
import { createStepper } from '../../../core/runtime/step.ts';
import { joinVectorContexts, printVector, type Strategy } from './strategy.ts';

const stepper = createStepper(siblingsRegisterMachine);

/** Uses the same register with version vectors as the conflict store. */
export const dotted: Strategy = {
  name: 'dotted',
  title: 'Dotted version vectors',
  idea: 'Each version has a dot, which identifies the write, and a vector of the writes that its author had read.',
  colour: '#009e73',
  countsIncarnations: true,
  joinContexts: joinVectorContexts,
  createReplica({ node, nodes, incarnation }) {
    let { snapshot } = stepper.start(undefined);
    let floor = 0;
    const owner = (): Owner => ({
      node,
      cluster: nodes,
      lineage: NO_LINEAGE,
      incarnationId: `${incarnation}`,
      floor,
    });
    const take = (event: SiblingsEvent) => {
      const step = stepper.step(snapshot, event);
      snapshot = step.snapshot;
      for (const effect of step.effects) if (effect.type === 'number.spent') floor += 1;
    };
    const alive = () => snapshot.context.versions.flatMap(({ version }) => version ?? []);
    return {
      write({ id, client, deletes, context: carried }) {
        const context = (carried as VersionVector | null) ?? EMPTY_VECTOR;
        if (deletes) take({ type: 'version.delete', context, client, owner: owner() });
        else take({ type: 'version.write', value: id, context, client, owner: owner() });
        const vc = snapshot.context.vc ?? EMPTY_VECTOR;
        return { stamp: printVector(vc), vector: vc, context: vc };
      },
      versions: () => alive().map(({ value, vc }) => ({ id: String(value), stamp: printVector(vc) })),
      context: () => alive().reduce<VersionVector>((seen, { vc }) => join(seen, vc), EMPTY_VECTOR),
      state: (): Json => snapshot.context.versions as unknown as Json,
      receive(state) {
        take({ type: 'versions.merged', versions: state as unknown as Versions, owner: owner() });
        return null;
      },
      metadata() {
        const vectors = alive().map(({ vc }) => vc);
        const slots = snapshot.context.versions.map(({ actor, count }) => [actor, count] as const);
        return {
          entries: slots.length + vectors.reduce((sum, { length }) => sum + length, 0),
          bytes: JSON.stringify([Object.fromEntries(slots), ...vectors.map(Object.fromEntries)]).length,
        };
      },
    };
  },
};
