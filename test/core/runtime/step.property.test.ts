import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { catalogue } from '../../../machines/index.ts';
import { raftMachine } from '../../../machines/raft/raft.machine.ts';
import { createStepper } from '../../../src/core/runtime/step.ts';
import { raftDomain } from '../../machines/models/raft.domain.ts';

// A fixed seed gives the same cases in every run.
fc.configureGlobal({ seed: 11 });

describe('the stepper', () => {
  it('throws an error for an event that the chart does not declare, and names the declared ones', async () => {
    const stepper = createStepper(raftMachine);
    const { snapshot } = stepper.start({ id: 'n1', voters: ['n1'], seed: 1 });
    await fc.assert(
      fc.property(fc.string(), (type) => {
        fc.pre(!raftMachine.events.includes(type as (typeof raftMachine.events)[number]));
        expect(() => stepper.step(snapshot, { type } as never)).toThrow(
          `the chart raft declares no event "${type}"; it knows `,
        );
      }),
    );
    for (const { machine } of catalogue) expect(() => createStepper(machine)).not.toThrow();
  });

  it('is pure: a step does not change its snapshot, and can be repeated', async () => {
    const stepper = createStepper(raftMachine);
    const input = { id: 'n1', voters: ['n1', 'n2'], seed: 1 };
    const { events } = raftDomain({ maxTerm: 20, maxIndex: 10, maxRound: 5, speakers: ['n2'] }, [input]);
    await fc.assert(
      fc.property(fc.array(fc.nat(), { minLength: 60, maxLength: 60, size: 'max' }), (numbers) => {
        let { snapshot } = stepper.start(input);
        for (const number of numbers) {
          const possible = [...events(snapshot)];
          const event = possible[number % possible.length];
          if (event === undefined) return;
          const kept = JSON.stringify([
            snapshot.value,
            { ...snapshot.context, log: snapshot.context.log.length },
          ]);
          const [first, second] = [stepper.step(snapshot, event), stepper.step(snapshot, event)];
          expect(second.effects).toEqual(first.effects);
          expect(second.snapshot.value).toEqual(first.snapshot.value);
          expect(
            JSON.stringify([snapshot.value, { ...snapshot.context, log: snapshot.context.log.length }]),
          ).toBe(kept);
          snapshot = first.snapshot;
        }
      }),
      { seed: 9, numRuns: 20 },
    );
  });
});
